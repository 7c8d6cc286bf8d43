import numpy as np

from market.simulation.sample_homes.billed_energy import two_way_wh
from market.simulation.sample_homes.measurements import MeasuredHome


def test_the_energy_that_both_registers_count_is_the_smaller_of_import_and_export():
    home = MeasuredHome("ann", load_kwh=np.array([0.3, 0.1]), pv_kwh=np.array([0.2, 0.5]), has_registers=True)
    assert two_way_wh(home).tolist() == [200, 100]
