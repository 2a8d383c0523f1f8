/** Known differences from Consul in the responses of the ACL API, with their reasons. */
import { type KnownDifference, NOT_FOUND_META } from '../harness/known-differences.ts'
import type { RawResponse } from '../harness/raw-http.ts'
import type { Request } from '../harness/request-table.ts'

export const ACL_EXPLAINED: readonly KnownDifference[] = [
  NOT_FOUND_META,
  {
    request: /^PUT \/v1\/acl\/[^?]*\/\//,
    reason: 'Proconsul performs the write, while Consul redirects it and it is lost',
    applies: (ours, theirs) => theirs.status === 301 && ours.status !== 301,
  },
  {
    request: /^(GET|PUT) \/v1\/acl\/(list|info|rules|create|update|destroy|clone)/,
    reason: 'Proconsul explains that the legacy endpoint was removed',
    applies: (ours, theirs) => ours.status === 404 && theirs.status === 404,
  },
  {
    request: /^PUT /,
    reason: 'for a wrong type, Consul prints the anonymous types of its decoder',
    applies: (ours, theirs) => ours.status === 400 && theirs.status === 400 && theirs.body.includes('Alias'),
  },
  {
    request: /^PUT /,
    reason: 'for an unknown field, Proconsul suggests a similar one',
    applies: (ours, theirs) => theirs.status === 400 && ours.body.toString().startsWith(theirs.body.toString()),
  },
  {
    request: /^PUT \/v1\/acl\/token/,
    reason: 'the error for an invalid time is worded differently',
    applies: (ours, theirs) => ours.status === 400 && theirs.status === 400 && theirs.body.includes('parsing time'),
  },
  {
    request: /^PUT \/v1\/acl\/(token|role)/,
    reason: 'the error for a malformed ID is worded differently',
    applies: (ours, theirs) =>
      ours.status === 500 && theirs.status === 500 && theirs.body.includes('index error: UUID'),
  },
  {
    request: /^PUT \/v1\/acl\/policy/,
    reason: 'Proconsul describes an invalid rule, while Consul prints a Go value',
    applies: (ours, theirs) => ours.status === 500 && theirs.status === 500 && theirs.body.includes('&acl.'),
  },
  {
    request: /^PUT \/v1\/acl\/policy/,
    reason: 'at an unexpected EOF, Consul counts the EOF as a character',
    applies: (ours, theirs) => ours.status === 500 && /At \d+:\d+: .*got: EOF/.test(theirs.body.toString()),
  },
]

/**
 * The higher index of tokens and roles. It is accepted only from a write to what they link until the next of their own.
 */
export class LinkChanges implements KnownDifference {
  readonly request = /^GET \/v1\/acl\/(token|role)/
  readonly reason = 'the index of tokens and roles also covers the policies and roles that they link'
  readonly exceptHeaders = /^X-Consul-Index: /
  readonly #affected = new Set<string>()

  readonly applies = (_ours: RawResponse, _theirs: RawResponse, request: Request) => this.#affected.has(kindOf(request))

  record(request: Request, { status }: RawResponse): void {
    if (request.method === 'GET' || status !== 200) return
    const kind = kindOf(request)
    this.#affected.delete(kind)
    if (kind === 'policy') this.#affected.add('role')
    if (kind === 'policy' || kind === 'role') this.#affected.add('token')
  }
}

function kindOf({ url }: Request): string {
  return /^\/v1\/acl\/(token|role|policy)/.exec(url)?.[1] ?? ''
}
