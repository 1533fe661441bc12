"""Files written by released versions, and the tests that they still open."""

from pathlib import Path

FIRST = Path(__file__).parent / "1"
SECOND = Path(__file__).parent / "2"
THIRD = Path(__file__).parent / "3"
FOURTH = Path(__file__).parent / "4"
FIFTH = Path(__file__).parent / "5"
SIXTH = Path(__file__).parent / "6"
SEVENTH = Path(__file__).parent / "7"
EIGHTH = Path(__file__).parent / "8"
NINTH = Path(__file__).parent / "9"
TENTH = Path(__file__).parent / "10"
ELEVENTH = Path(__file__).parent / "11"
