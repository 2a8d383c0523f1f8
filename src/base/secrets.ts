/**
 * Texts for logs and people, without what nobody may read there. Two nets: forms in which secrets travel (passwords in URLs,
 * the `token` parameter, the header of tokens), and the secrets that the process has come to know, wherever they stand.
 */
import { HIDDEN, withoutPassword } from './without-password.ts'

export interface Secrets {
  /** From now on this stands in no text. Very short ones are words, and left alone. */
  hide(secret: string): void
  shown(text: string): string
}

/** Most are ids, and found by their form; so many are remembered, the latest. */
const IDS_MAX = 65_536
/** The others are looked for one by one: an agent's own, and keys of gossip. */
const WORDS_MAX = 64
const WORD_LENGTH_MIN = 6

/** For a secret that is known to the caller alone. */
export function withoutSecret(text: string, secret: string): string {
  return secret.length < WORD_LENGTH_MIN ? text : text.replaceAll(secret, HIDDEN)
}

const ID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/gi
const WHOLE_ID = new RegExp(`^${ID.source}$`, 'i')
/** `?token=`, also with its name escaped as no client does, and `X-Consul-Token: `. */
const PARAMETER = /([?&;](?:t|%74)(?:o|%6f)(?:k|%6b)(?:e|%65)(?:n|%6e)=)[^&;\s"']+/gi
/** A parameter whose value has escapes: it may be a URL with a token of its own, as in `/v1/follow?url=`. */
const ESCAPED_VALUE = /=([^&;=%\s"']*%[^&;\s"']*)/g
/** Levels of URLs within URLs that are looked into. */
const NESTING_MAX = 3
const HEADER =
  /(x-consul-token["']?\s*[:=]\s*[["']*|authorization["']?\s*[:=]\s*[["']*(?:bearer|basic)\s+)[^\s"',}\]]+/gi
const NAMED = /consul-token|authorization/i
/** Consul before 1.11 had secrets in its paths. */
const LEGACY_PATH = /(\/v1\/acl\/(?:create|update|destroy|info|clone|list)\/)[^\s?"']+/g

export function makeSecrets(): Secrets {
  const ids = new Set<string>()
  const words = new Set<string>()

  function remember(all: Set<string>, secret: string, max: number): void {
    all.delete(secret)
    all.add(secret)
    if (all.size > max) all.delete(all.values().next().value!)
  }

  return {
    hide(secret) {
      if (WHOLE_ID.test(secret)) remember(ids, secret.toLowerCase(), IDS_MAX)
      else if (secret.length >= WORD_LENGTH_MIN) remember(words, secret, WORDS_MAX)
    },
    shown(text) {
      let out = withoutForms(text)
      if (ids.size > 0) out = out.replace(ID, (id) => (ids.has(id.toLowerCase()) ? HIDDEN : id))
      for (const word of words) if (out.includes(word)) out = out.replaceAll(word, HIDDEN)
      return out
    },
  }
}

/** Most texts have nothing of the sort, and are looked through for signs alone. */
function withoutForms(text: string): string {
  let out = text
  if (out.includes('://')) out = withoutPassword(out)
  if (out.includes('=')) out = withoutTokenParameter(out, NESTING_MAX)
  if (out.includes('/v1/acl/')) out = out.replace(LEGACY_PATH, `$1<${HIDDEN}>`)
  return NAMED.test(out) ? out.replace(HEADER, `$1${HIDDEN}`) : out
}

function withoutTokenParameter(text: string, levels: number): string {
  const out = text.replace(PARAMETER, `$1<${HIDDEN}>`)
  if (levels === 0 || !out.includes('%')) return out
  return out.replace(ESCAPED_VALUE, (whole, value: string) => {
    const inner = value.replace(/%([0-7][0-9a-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    const hidden = withoutTokenParameter(inner, levels - 1).replace(LEGACY_PATH, `$1<${HIDDEN}>`)
    return hidden === inner ? whole : `=${encodeURIComponent(hidden.toWellFormed())}`
  })
}
