/**
 * The tokens that a client agent had cached before a restart in place, so that its down policy still knows them. Each
 * is compiled only when a request presents it, which keeps the start short.
 */
import type { WallMs } from '../../base/text/units.ts'
import type { AclPolicy, AclRole, AclToken } from '../../model/acl/acl.ts'
import type { AclChanges } from '../../model/acl/methods.ts'

/** What a token's permissions are compiled from. */
export interface TokenRows {
  token: AclToken
  roles: Map<string, AclRole>
  policies: Map<string, AclPolicy>
}

export interface InheritedToken extends TokenRows {
  /** Digests of the token, its roles and its policies. */
  sources: readonly string[]
  /** The end of its TTL; 0 if a change may have been missed. */
  freshUntil: WallMs
}

/** By secret. */
export type InheritedTokens = Map<string, InheritedToken>

export function applyChanges(tokens: InheritedTokens, { Reset, Changed }: AclChanges): void {
  const changed = new Set(Changed)
  for (const [secret, token] of tokens) {
    if (Reset) token.freshUntil = 0
    else if (token.sources.some((digest) => changed.has(digest))) tokens.delete(secret)
  }
}
