/** The interface through which an agent's listeners tell the record of use what they have read (agent/dispatch/use). */
import type { Args, Method, Reply } from '../rpc.ts'
import type { UseVia } from './use.ts'

/** No function throws, or delays the response. */
export interface UseSink {
  /** @param reply undefined for a blocking query that is still open */
  replied<M extends Method>(via: UseVia, address: string, method: M, args: Args<M>, reply: Reply<M> | undefined): void
  /** A stream, a proxy or a lookup without an RPC reads the instances of a service of this datacenter. */
  follows(via: UseVia, address: string, secret: string, service: string): void
}
