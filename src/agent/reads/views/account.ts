/**
 * Weighs what a view's source costs the servers against the reads that it saves. The unit is one read. A source is
 * closed when changes outrun reads, and what it has lost is spread over so many further reads that it adds a tenth to
 * their cost.
 */

/** A subscription's snapshot. */
const OPENING_COST = 2
/** The reads that must pass, for each that a source has lost, before the next is opened. */
const READS_PER_LOSS = 10
/** The credit of a new source. Blocking queries never have more: they can go on from any reply. */
const CREDIT_MIN = 4
/** A stream outlasts a burst of changes, such as a deployment. */
const STREAM_CREDIT_MAX = 16
/** An event is encoded once for all subscribers, and has only the instances that changed. */
const EVENT_COST = 0.5

export class Account {
  #isStream = false
  /** How much the source may cost before its next read. */
  #credit = 0
  /** What it has saved since it was opened. */
  #balance = 0
  /** The reads that must be sent as RPCs before a source is opened. */
  #debt = 0

  get isInDebt(): boolean {
    return this.#debt > 0
  }

  /** Counts a read of a view without a source. @returns whether it may open one */
  mayOpen(weight: number): boolean {
    this.#debt = Math.max(0, this.#debt - weight)
    return this.#debt === 0
  }

  onOpened(isStream: boolean): void {
    this.#isStream = isStream
    this.#credit = CREDIT_MIN
    this.#balance = -OPENING_COST
  }

  onServed(): void {
    this.#credit = Math.min(this.#credit + 1, this.#isStream ? STREAM_CREDIT_MAX : CREDIT_MIN)
    this.#balance += 1
  }

  /**
   * @param weight how many ordinary reads one of this result counts as
   * @returns false if the source must be closed
   */
  onChange(weight: number): boolean {
    const cost = this.#isStream ? EVENT_COST / weight : 1
    this.#credit -= cost
    this.#balance -= cost
    if (this.#credit > 0) return true
    this.#debt = Math.max(0, -this.#balance) * READS_PER_LOSS
    return false
  }

  /**
   * A server's failure ends the sources of all its agents at once. They come back at random.
   * @param random uniform in [0, 1)
   */
  onLost(random: number): void {
    this.#debt = random * OPENING_COST * READS_PER_LOSS
  }
}
