/** Tells the record of use about the reads of HTTP requests that no RPC's reply shows. */
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import type { RpcExchange } from './exchange.ts'
import { token } from './options.ts'

/** For a lookup that the agent answers from its own registrations. */
export function recordLocalLookup(exchange: RpcExchange, service: string): void {
  exchange.backend.uses?.follows('http', exchange.request.remote.host, token(exchange), service)
}

/** A blocking query may stay open for minutes. */
export function recordWatch<M extends Method>(exchange: RpcExchange, method: M, args: Args<M>): void {
  const { activity, request } = exchange
  // The reads of an event stream return often enough, and run in whichever activity has woken it.
  if (!(args as QueryOptions).MinQueryIndex || activity === undefined || request.isOfEventStream) return
  activity.noteReads = () => exchange.backend.uses?.replied('http', request.remote.host, method, args, undefined)
}
