/**
 * The file of the tokens that were set at runtime. It has Consul's format, and one more key, which Consul ignores: a
 * digest of the configured token that each one replaces. Without that key, the file was written under
 * `acl.enable_token_persistence = true`, and counts only under that setting.
 */
import { hash } from 'node:crypto'
import { attempt } from '../../base/attempt.ts'
import { TOKEN_KINDS, type TokenKind } from '../config/blocks/acl.ts'

export const TOKEN_FILE = 'acl-tokens.json'
/** The key of the recovery token in files written by Consul before 1.11. */
const LEGACY_RECOVERY_KEY = 'agent_master'

export interface StoredToken {
  kind: TokenKind
  secret: string
  /** The `digestOf` the configured token that it replaces; undefined if it replaces any. */
  replaces?: string | undefined
}

export const digestOf = (configured: string): string => hash('sha256', configured)

export function formatTokenFile(tokens: readonly StoredToken[]): string {
  const digests = tokens.flatMap(({ kind, replaces }) => (replaces === undefined ? [] : [[kind, replaces]]))
  return JSON.stringify({
    ...Object.fromEntries(tokens.map(({ kind, secret }) => [kind, secret])),
    ...(digests.length > 0 && { proconsul_replaces: Object.fromEntries(digests) }),
  })
}

/** @throws Error if it is no JSON object. The message does not quote the file. */
export function parseTokenFile(text: string): StoredToken[] {
  const all = attempt((): unknown => JSON.parse(text))
  if (typeof all !== 'object' || all === null) throw new Error(`${TOKEN_FILE} is not a JSON object`)
  const fields = all as Record<string, unknown> & { proconsul_replaces?: Record<string, unknown> | null }
  const secrets: Record<string, unknown> = { agent_recovery: fields[LEGACY_RECOVERY_KEY], ...fields }
  return TOKEN_KINDS.flatMap((kind) => {
    const [secret, digest] = [secrets[kind], fields.proconsul_replaces?.[kind]]
    if (typeof secret !== 'string' || secret === '') return []
    return { kind, secret, replaces: typeof digest === 'string' ? digest : undefined }
  })
}
