"""A batch solver for many homes, in compiled code. Homes of the same structure share its analysis.

`CommunitySolver.solve_exchange` answers for homes of any devices, starting from its last answers.
`KktBatch` takes homes of one structure (see `StandardForm.structure`) for methods that need KKT systems: in
each round one `factor(weights)`, some `solve(rhs)`, and `sensitivity()`.

`standard_form` brings a programme into one form, `pattern` finds its structure, `linear_algebra` factors
and solves, `interior_point` approaches an optimum, `optimise` proves it, `batches` has the classes for
callers, and `compiled` compiles and caches. The first use compiles for up to a minute, once per version
and user.
"""
