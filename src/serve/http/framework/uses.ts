/** Tells the record of use about the blocking query of an HTTP request, which may stay open for minutes. */
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import type { RpcExchange } from './exchange.ts'

export function recordWatch<M extends Method>(exchange: RpcExchange, method: M, args: Args<M>): void {
  const { activity, request } = exchange
  // The reads of an event stream return often enough, and run in whichever activity has woken it.
  if (!(args as QueryOptions).MinQueryIndex || activity === undefined || request.isOfEventStream) return
  activity.noteReads = () => exchange.backend.uses?.replied('http', request.remote.host, method, args, undefined)
}
