/** Reports to the agent's record what ACLs have refused an HTTP request. */
import type { ReadNames, Requester } from '../../../model/acl/denial-sink.ts'
import { ConsulError, isAclError } from '../../../model/errors.ts'
import type { Args, Method, Reply } from '../../../model/rpc.ts'
import type { RpcExchange } from './exchange.ts'
import { token } from './options.ts'
import { isDoctor } from './user-agent.ts'

const HEARTBEAT = /^\/v1\/agent\/check\/(?:pass|warn|fail|update)\//

/** Its fields are computed only for a request that is refused. */
class HttpRequester implements Requester {
  readonly #exchange: RpcExchange

  constructor(exchange: RpcExchange) {
    this.#exchange = exchange
  }

  get method() {
    const { request, activity } = this.#exchange
    // The reads of an event stream run in whichever activity has woken it.
    return request.isOfEventStream || activity === undefined ? 'HTTP event stream' : activity.method
  }

  get address() {
    return this.#exchange.request.remote.host
  }

  get token() {
    return token(this.#exchange)
  }

  get origin() {
    return isDoctor(this.#exchange.request) ? 'doctor' : 'caller'
  }
}

export function recordFailure(exchange: RpcExchange, error: unknown): void {
  if (!(error instanceof ConsulError && isAclError(error.code))) return
  const { backend, params, path, rest } = exchange
  const request = { isTree: params.has('recurse'), checkId: HEARTBEAT.test(path) ? rest : '' }
  backend.denials?.failed(new HttpRequester(exchange), error.message, request)
}

/** Also notes the read in the record of use. @returns the reply */
export function recordReply<M extends Method>(exchange: RpcExchange, method: M, args: Args<M>, reply: Reply<M>) {
  const { backend, request } = exchange
  backend.denials?.replied(new HttpRequester(exchange), method, args, reply)
  backend.uses?.replied(request.isOfEventStream ? 'stream' : 'http', request.remote.host, method, args, reply)
  return reply
}

/** For a list that the agent filters itself. */
export function recordIfEmptied(exchange: RpcExchange, all: unknown[], readable: unknown[], names: ReadNames): void {
  if (readable.length === 0 && all.length > 0)
    exchange.backend.denials?.foundNothing(new HttpRequester(exchange), [names], true)
}
