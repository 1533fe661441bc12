"""Terms in backticks, on the pages that Python renders."""

from xml.etree.ElementTree import tostring

from swimnomad.tools.report.markup import tag, with_code


def test_terms_become_code_and_the_rest_stays_text():
    paragraph = tag("p", *with_code("<b> `<i>` and ` alone"))
    assert tostring(paragraph, "unicode") == "<p>&lt;b&gt; <code>&lt;i&gt;</code> and ` alone</p>"
