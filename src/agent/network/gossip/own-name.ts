/** What a conflict over the agent's own node name (core/gossip/conflict.ts) means for the rest of the agent. */
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { ConflictState } from '../../../core/gossip/conflict.ts'
import type { GossipAddress } from '../../../core/gossip/nodes.ts'

export class OwnName {
  readonly #name: string
  readonly #stopAgent: (failure: Error) => void
  #decision: PromiseWithResolvers<void> | undefined
  #wasKept = false

  constructor(name: string, stopAgent: (failure: Error) => void) {
    this.#name = name
    this.#stopAgent = stopAgent
  }

  /**
   * Set for the few seconds of the first conflict, in which anti-entropy waits: a clone of a running agent would remove
   * that agent's services. An agent that loses stops instead.
   */
  get contested(): Promise<void> | undefined {
    return this.#decision?.promise
  }

  onConflict(state: ConflictState, { host, port }: GossipAddress): void {
    switch (state) {
      case 'open':
        if (!this.#wasKept) this.#decision ??= Promise.withResolvers()
        return
      case 'kept':
        this.#wasKept = true
        this.#decision?.resolve()
        this.#decision = undefined
        return
      case 'lost': {
        const cause = `the node name "${this.#name}" belongs to the running agent at ${joinHostPort(host, port)}`
        return this.#stopAgent(new Error(`${cause}: set a unique node_name, or stop that agent`))
      }
    }
  }
}
