"""The prices that a running market may use: the exchange's spot prices, and no example's by mistake."""
