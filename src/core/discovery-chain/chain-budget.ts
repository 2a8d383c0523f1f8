/**
 * Limits what a chain repeats of its entries: a failover for each subset, a split for each outer split and each route.
 * A few small entries could otherwise compile to gigabytes. Applying the log has no budget.
 */
import { ConsulError } from '../../model/errors.ts'
import { REPETITION_KEYS, REPETITION_LIMITS } from '../../model/request-limits.ts'

/** All chains that one write affects may be so many times as large as one. */
const TOTAL_FACTOR = 4
/** So much of each chain does not count for the total, so that a mesh may have any number of ordinary chains. */
const FREE_BYTES = 64 << 10
/** What a field or a list item costs besides its text. */
const VALUE_BYTES = 16

export class ChainTooLarge extends ConsulError {}

export class ChainBudget {
  #service = ''
  #chainBytes = 0
  #totalBytes = 0
  readonly #bytesMax: number

  constructor({ chainMb } = REPETITION_LIMITS) {
    this.#bytesMax = chainMb * 2 ** 20
  }

  start(service: string): void {
    this.#service = service
    this.#chainBytes = 0
  }

  /** Counts one more copy of a value. @throws ChainTooLarge */
  spend(value: unknown): void {
    const bytes = bytesOf(value)
    this.#chainBytes += bytes
    if (this.#chainBytes > FREE_BYTES) this.#totalBytes += bytes
    if (this.#chainBytes > this.#bytesMax) throw tooLarge(`discovery chain "${this.#service}"`, this.#bytesMax)
    if (this.#totalBytes > TOTAL_FACTOR * this.#bytesMax)
      throw tooLarge(`the affected discovery chains, such as "${this.#service}",`, TOTAL_FACTOR * this.#bytesMax)
  }
}

function tooLarge(what: string, bytesMax: number): ChainTooLarge {
  const advice = `use fewer failover targets, nested splits or routes to splitters, or raise ${REPETITION_KEYS.chainMb} on the servers`
  return new ChainTooLarge('refused', `${what} would expand to more than ${bytesMax} bytes: ${advice}`)
}

/** Unlike `sizeOf`, this does not sample long lists, which would miss one large item. */
function bytesOf(value: unknown): number {
  let bytes = VALUE_BYTES
  if (typeof value === 'string') bytes += value.length
  else if (Array.isArray(value)) for (const item of value) bytes += bytesOf(item)
  else if (typeof value === 'object' && value !== null)
    for (const [name, item] of Object.entries(value)) bytes += name.length + bytesOf(item)
  return bytes
}
