"""Grid operators' files about an energy community: Austria's EDA report and ConsumptionRecord, Swiss SDAT."""
