/** Bounds the memory that the results of all views hold together, within the budget of all caches. */
import { CacheShare } from '../../base/cache-budget.ts'

/** Holds a result. It must release its bytes when it stops. */
interface Owner {
  stop(): void
}

export class Budget {
  readonly #bytesMax: number
  readonly #onExceeded: () => void
  readonly #shares = new Map<Owner, number>()
  readonly #ofCaches = new CacheShare(() => this.#evict())
  #bytes = 0

  constructor(bytesMax: number, onExceeded: () => void) {
    this.#bytesMax = bytesMax
    this.#onExceeded = onExceeded
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Sets the owner's share. @returns false if it does not fit; the owner then has none */
  reserve(owner: Owner, bytes: number): boolean {
    this.release(owner)
    if (this.#bytes + bytes > Math.min(this.#bytesMax, this.#ofCaches.budget.bytesMax)) {
      this.#onExceeded()
      return false
    }
    this.#ofCaches.reserve(bytes)
    this.#shares.set(owner, bytes)
    this.#bytes += bytes
    return true
  }

  release(owner: Owner): void {
    const bytes = this.#shares.get(owner) ?? 0
    this.#shares.delete(owner)
    this.#bytes -= bytes
    this.#ofCaches.release(bytes)
  }

  #evict(): boolean {
    const [oldest] = this.#shares.keys()
    oldest?.stop()
    return oldest !== undefined
  }
}
