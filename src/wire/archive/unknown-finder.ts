/** Looks through a state for what is not known here, without keeping anything of it. */
import type { ReadTxn, WriteTxn } from '../../core/store/engine/rows.ts'
import { SnapshotError, StateReader } from './snapshot.ts'
import type { UnknownPart } from './unknown-parts.ts'

const nothing: ReadTxn = {
  get: () => undefined,
  prefix: () => [],
  highestUnder: () => undefined,
  by: () => [],
  counter: () => 0,
}
/** Takes rows, and forgets them. */
const nowhere: WriteTxn = { ...nothing, put: () => {}, delete: () => {}, deleteUnder: () => {} }

export class UnknownFinder {
  readonly #reader = new StateReader(nowhere)
  #fault: string | undefined

  push(chunk: Uint8Array): void {
    this.#guard(() => this.#reader.push(chunk))
  }

  /** @returns what is not known, and why this version could not restore the state at all, where that is so */
  finish(): { unknown: UnknownPart[]; fault: string | undefined } {
    const summary = this.#guard(() => this.#reader.finish())
    return { unknown: summary?.unknown ?? [], fault: this.#fault }
  }

  #guard<T>(run: () => T): T | undefined {
    if (this.#fault !== undefined) return undefined
    try {
      return run()
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error
      this.#fault = error.message
      return undefined
    }
  }
}
