/** Known differences from Consul in the responses of the ACL API, with their reasons. */
import type { KnownDifference } from '../harness/known-differences.ts'

export const ACL_EXPLAINED: readonly KnownDifference[] = [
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
