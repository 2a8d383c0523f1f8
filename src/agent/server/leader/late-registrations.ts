/**
 * Removes the node of a member that has left, if it reappears. A Consul agent goes on syncing during the last seconds of
 * its leave, and so may register its instances again, without a serfHealth check that could fail.
 */
import type { Millis } from '../../../base/text/units.ts'
import type { Cancel, Host } from '../../../host/host.ts'

const LOOK_MS: Millis = 1_000
/** Outlasts the broadcast timeout and the propagation delay of a leave. */
const LOOKS = 10

export interface LateRegistrationsDeps {
  host: Pick<Host, 'now' | 'wake'>
  isInCatalog(name: string): boolean
  reconcile(name: string): void
}

export class LateRegistrations {
  readonly #deps: LateRegistrationsDeps
  readonly #timers = new Map<string, Cancel>()

  constructor(deps: LateRegistrationsDeps) {
    this.#deps = deps
  }

  onLeft(name: string): void {
    this.#timers.get(name)?.()
    this.#look(name, LOOKS, false)
  }

  stop(): void {
    for (const cancel of this.#timers.values()) cancel()
    this.#timers.clear()
  }

  /** A node must be seen twice, since the registration of a restarted agent may arrive just before its gossip. */
  #look(name: string, looksLeft: number, wasSeen: boolean): void {
    const { host, isInCatalog, reconcile } = this.#deps
    const cancel = host.wake(host.now() + LOOK_MS, () => {
      this.#timers.delete(name)
      const isSeen = isInCatalog(name)
      if (isSeen && wasSeen) reconcile(name)
      if (looksLeft > 1) this.#look(name, looksLeft - 1, isSeen && !wasSeen)
    })
    this.#timers.set(name, cancel)
  }
}
