/** Where ours answers otherwise than the real one about tokens, policies, roles and the rest, and why. */
import type { Explained } from '../harness/known-differences.ts'

export const ACL_EXPLAINED: readonly Explained[] = [
  {
    request: /^PUT \/v1\/acl\/[^?]*\/\//,
    reason: 'a write is taken as it is asked for, where the real one redirects it and it is lost',
    holds: (ours, theirs) => theirs.status === 301 && ours.status !== 301,
  },
  {
    request: /^(GET|PUT) \/v1\/acl\/(list|info|rules|create|update|destroy|clone)/,
    reason: 'what is gone is said to be so',
    holds: (ours, theirs) => ours.status === 404 && theirs.status === 404,
  },
  {
    request: /^PUT /,
    reason: 'of a wrong type, the real one spells out nameless types of its decoder',
    holds: (ours, theirs) => ours.status === 400 && theirs.status === 400 && theirs.body.includes('Alias'),
  },
  {
    request: /^PUT /,
    reason: 'of a field that is not known, ours tells which one may have been meant',
    holds: (ours, theirs) => theirs.status === 400 && ours.body.toString().startsWith(theirs.body.toString()),
  },
  {
    request: /^PUT \/v1\/acl\/token/,
    reason: 'why a time cannot be read is said in other words',
    holds: (ours, theirs) => ours.status === 400 && theirs.status === 400 && theirs.body.includes('parsing time'),
  },
  {
    request: /^PUT \/v1\/acl\/(token|role)/,
    reason: 'that an id can be nobody’s is said in other words',
    holds: (ours, theirs) => ours.status === 500 && theirs.status === 500 && theirs.body.includes('index error: UUID'),
  },
  {
    request: /^PUT \/v1\/acl\/policy/,
    reason: 'what is wrong with a rule is told in words, where the real one prints a value of Go',
    holds: (ours, theirs) => ours.status === 500 && theirs.status === 500 && theirs.body.includes('&acl.'),
  },
  {
    request: /^PUT \/v1\/acl\/policy/,
    reason: 'where a text ends too early, the real one counts the end as a character',
    holds: (ours, theirs) => ours.status === 500 && /At \d+:\d+: .*got: EOF/.test(theirs.body.toString()),
  },
]
