"""The CE-SDT auction: requests that neighbours answer with offers, and an order book for every slot.

The scheme is that of Wang et al. (2023), doi:10.3389/fenrg.2022.1091350. Read the modules in this order:

1. `contract` lists the functions, and who may call them.
2. `requests` and `offers` let neighbours answer a home's request. Begin with `settle_request`.
3. `orders` fills a slot's order book, `match_orders` in `matching` matches it, and `clearing` settles it.
4. `batch_orders` takes many homes' orders from their utility at once, and `batches` stores them.
5. `prices` has the grid's rates, between which all prices lie.
"""
