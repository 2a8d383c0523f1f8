/** How a simulated agent reaches the servers: as Consul's agent does, or with Proconsul's own code. */
import type { MemberEventKind, SerfMember } from '../../../src/core/gossip/roster.ts'
import type { Args, Method, Reply } from '../../../src/model/rpc.ts'
import type { View } from './view.ts'

export interface Client {
  readonly views: readonly View[]
  call<M extends Method>(method: M, args: Args<M>, kind: 'read' | 'write'): Promise<Reply<M>>
  watch(service: string): void
  onServerEvent?(event: MemberEventKind, server: SerfMember): void
  stop(): void
}

export interface ClientDeps {
  agent: number
  /** Called after each event that leaves the view complete. */
  onUpdate(view: View): void
  onError(error: unknown): void
}
