/**
 * The undo log of registrations whose files are still being written. A registration takes effect immediately; if its
 * files cannot be stored, the services and checks that it replaced or removed are restored.
 */
import type { CheckEntry, ServiceEntry } from './state.ts'

/** The entries by ID before a request changed them; undefined where there was none. */
export interface Previous {
  services: Map<string, ServiceEntry | undefined>
  checks: Map<string, CheckEntry | undefined>
}

export class UndoLog {
  readonly services = new Changes<ServiceEntry>()
  readonly checks = new Changes<CheckEntry>()

  /** Runs a request whose changes can be undone until `settle` is called with its ticket. */
  record<T>(ticket: number, run: () => T): T {
    this.services.ticket = this.checks.ticket = ticket
    try {
      return run()
    } finally {
      this.services.ticket = this.checks.ticket = undefined
    }
  }

  /**
   * Completes a recorded request once it is known whether its files were stored. Requests settle in the order in which
   * they ran.
   * @returns the entries to restore; none if the files were stored
   */
  settle(ticket: number, stored: boolean): Previous {
    return { services: this.services.settle(ticket, stored), checks: this.checks.settle(ticket, stored) }
  }
}

class Changes<Entry extends { deleted: boolean }> {
  /** Ticket of the request being recorded. */
  ticket: number | undefined
  /** The unsettled changes by ID, oldest first. */
  readonly #pending = new Map<string, { ticket: number; before: Entry | undefined }[]>()
  readonly #idsByTicket = new Map<number, string[]>()

  /**
   * Saves an entry before it is replaced or removed, so that the current request can be rolled back. If no request is
   * being recorded, the change is permanent, and earlier changes of this ID can no longer be rolled back either.
   */
  track(id: string, entry: Entry | undefined): void {
    const { ticket } = this
    if (ticket === undefined) {
      this.#pending.delete(id)
      return
    }
    const changes = this.#pending.get(id) ?? []
    if (changes.at(-1)?.ticket === ticket) return
    const before = entry === undefined || entry.deleted ? undefined : { ...entry }
    this.#pending.set(id, [...changes, { ticket, before }])
    this.#idsByTicket.set(ticket, [...(this.#idsByTicket.get(ticket) ?? []), id])
  }

  settle(ticket: number, stored: boolean): Map<string, Entry | undefined> {
    const previous = new Map<string, Entry | undefined>()
    for (const id of this.#idsByTicket.get(ticket) ?? []) {
      const changes = this.#pending.get(id)
      if (changes?.[0]?.ticket !== ticket) continue
      const { before } = changes.shift()!
      const [next] = changes
      if (next === undefined) this.#pending.delete(id)
      if (stored) continue
      // If a later request replaced the entry again and also fails, it must restore the older entry, not this failed
      // one.
      if (next === undefined) previous.set(id, before)
      else next.before = before
    }
    this.#idsByTicket.delete(ticket)
    return previous
  }
}
