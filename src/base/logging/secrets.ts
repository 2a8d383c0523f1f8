/**
 * Redacts secrets from logs and other output in two ways: by pattern (passwords in URLs, the `token` parameter, token
 * headers), and by value for the secrets that this process has seen.
 */

import { dropOldest } from '../data/recent.ts'
import { HIDDEN, withoutPassword } from '../text/without-password.ts'

export interface Secrets {
  /** Registers a secret for redaction. Very short secrets are ignored, since they would match ordinary words. */
  hide(secret: string): void
  redact(text: string): string
}

/** Maximum number of UUID secrets tracked; the oldest are evicted. One regexp finds all of them. */
const IDS_MAX = 65_536
/** Maximum number of other secrets, such as agent tokens and gossip keys. Each is searched for separately. */
const OTHER_SECRETS_MAX = 64
export const SECRET_LENGTH_MIN = 6

/** Redacts a secret that only the caller knows. */
export function withoutSecret(text: string, secret: string): string {
  return secret.length < SECRET_LENGTH_MIN ? text : text.replaceAll(secret, HIDDEN)
}

const ID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/gi
const EXACT_ID = new RegExp(`^${ID.source}$`, 'i')
/** Matches the `token` query parameter, even with a percent-encoded name. */
const PARAMETER = /([?&;](?:t|%74)(?:o|%6f)(?:k|%6b)(?:e|%65)(?:n|%6e)=)[^&;\s"']+/gi
/** Matches a percent-encoded parameter value, which may be a URL with its own token, as in `/v1/follow?url=`. */
const ESCAPED_VALUE = /=([^&;=%\s"']*%[^&;\s"']*)/g
/** Maximum depth of nested URLs to search. */
const NESTING_MAX = 3
const HEADER =
  /(x-consul-token["']?\s*[:=]\s*[["']*|authorization["']?\s*[:=]\s*[["']*(?:bearer|basic)\s+)[^\s"',}\]]+/gi
const HEADER_NAME = /consul-token|authorization/i
/** The legacy ACL API (before Consul 1.11) had secrets in its paths. */
const LEGACY_PATH = /(\/v1\/acl\/(?:create|update|destroy|info|clone|list)\/)[^\s?"']+/g

/** Redacts the UUIDs that are secrets. */
export function withoutSecretIds(text: string, isSecret: (id: string) => boolean): string {
  return text.replace(ID, (id) => (isSecret(id) ? HIDDEN : id))
}

export function makeSecrets(): Secrets {
  const ids = new Set<string>()
  const others = new Set<string>()

  function remember(all: Set<string>, secret: string, max: number): void {
    all.delete(secret)
    all.add(secret)
    dropOldest(all, max)
  }

  return {
    hide(secret) {
      if (EXACT_ID.test(secret)) remember(ids, secret.toLowerCase(), IDS_MAX)
      else if (secret.length >= SECRET_LENGTH_MIN) remember(others, secret, OTHER_SECRETS_MAX)
    },
    redact(text) {
      let out = redactPatterns(text)
      if (ids.size > 0) out = withoutSecretIds(out, (id) => ids.has(id.toLowerCase()))
      for (const secret of others) if (out.includes(secret)) out = out.replaceAll(secret, HIDDEN)
      return out
    },
  }
}

/** Cheap substring checks come first, because most text contains none of these patterns. */
function redactPatterns(text: string): string {
  let out = text
  if (out.includes('://')) out = withoutPassword(out)
  if (out.includes('=')) out = redactTokenParameter(out, NESTING_MAX)
  if (out.includes('/v1/acl/')) out = out.replace(LEGACY_PATH, `$1<${HIDDEN}>`)
  return HEADER_NAME.test(out) ? out.replace(HEADER, `$1${HIDDEN}`) : out
}

function redactTokenParameter(text: string, levels: number): string {
  const out = text.replace(PARAMETER, `$1<${HIDDEN}>`)
  if (levels === 0 || !out.includes('%')) return out
  return out.replace(ESCAPED_VALUE, (match, value: string) => {
    const inner = value.replace(/%([0-7][0-9a-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    const hidden = redactTokenParameter(inner, levels - 1).replace(LEGACY_PATH, `$1<${HIDDEN}>`)
    return hidden === inner ? match : `=${encodeURIComponent(hidden.toWellFormed())}`
  })
}

/** Constant-time comparison. @param expected "" matches nothing */
export function secretsEqual(expected: string, presented: string): boolean {
  if (expected === '' || expected.length !== presented.length) return false
  // Runs on every request: allocating two buffers for `timingSafeEqual` would cost more than the rest of the
  // resolution.
  let differs = 0
  for (let i = 0; i < expected.length; i++) differs |= expected.charCodeAt(i) ^ presented.charCodeAt(i)
  return differs === 0
}
