// The selected time, shared by all charts, and the range that the timeline is zoomed to.

export class Cursor {
  constructor(end, begin = 0) {
    this.begin = begin;
    this.end = end;
    this.at = begin;
    this.from = begin;
    this.to = end;
    this.moved = []; // called when the selected time changes
    this.zoomed = []; // called when the range changes
  }

  moveTo(at) {
    this.at = Math.min(Math.max(at, this.begin), this.end);
    if (this.at < this.from || this.at > this.to) {
      const half = (this.to - this.from) / 2;
      this.zoomTo(this.at - half, this.at + half);
    }
    for (const tell of this.moved) tell(this.at);
  }

  /** Show the given range, widened to at least 10 ms and clamped to the run. */
  zoomTo(from, to) {
    const length = Math.min(Math.max(to - from, 0.01), this.end - this.begin);
    this.from = Math.min(Math.max(from, this.begin), this.end - length);
    this.to = this.from + length;
    for (const tell of this.zoomed) tell();
  }

  showAll() {
    this.zoomTo(this.begin, this.end);
  }

  /** Zoom around a point in time; a factor below 1 zooms out. */
  zoomBy(factor, around = this.at) {
    const length = (this.to - this.from) / factor;
    const share = (around - this.from) / (this.to - this.from);
    this.zoomTo(around - share * length, around + (1 - share) * length);
  }
}
