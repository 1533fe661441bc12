"""Changes the fields of a result by their flat names, whichever feature has them."""

from swimnomad.scenario.results.result import flat_fields, result_of


def with_fields(result, **fields):
    known = flat_fields(result)
    assert fields.keys() <= known.keys()
    return result_of(known | fields)
