/**
 * Keys that Consul has renamed: a file may use either name, and the rest of this folder knows the newer one alone. A
 * source that says both means the newer. Source: agent/config/deprecated.go.
 */
import { type Decoded, mergeSettings, type Setting, type Settings, settingAt, settingOf } from './decode.ts'
import { RENAMED_KEYS } from './keys.ts'

/** New names by deprecated name. If a file sets two names of the same key, the first one here wins. */
export const RENAMED: ReadonlyMap<string, string> = new Map(RENAMED_KEYS.map((key) => [key.name, key.renamedTo]))

/** What an older name says besides, whatever the file says of it. */
const IMPLIED: Record<string, Settings> = {
  acl_datacenter: { acl: { enabled: true } },
  acl_replication_token: { acl: { enable_token_replication: true } },
}

/** What an older name says unless the file does: `verify_incoming` dates from before gRPC asked for certificates. */
const IMPLIED_DEFAULTS: Record<string, Settings> = {
  verify_incoming: { tls: { grpc: { verify_incoming: false } } },
}

/** `tls_min_version` had values of its own. */
const TLS_VERSIONS: Record<string, string> = {
  '': 'TLS_AUTO',
  tls10: 'TLSv1_0',
  tls11: 'TLSv1_1',
  tls12: 'TLSv1_2',
  tls13: 'TLSv1_3',
}

/** Older names that go on working as they are; whoever writes a file anew takes the other. */
const OUTDATED: Record<string, string> = { start_join: 'retry_join', start_join_wan: 'retry_join_wan' }

/** They do nothing any more, in Consul either. */
const OVER = new Set(['tls_prefer_server_cipher_suites'])

/** What one source says, with each key under its newest name, and a warning for each that had an older one. */
export function withNewestNames({ settings, given, warnings }: Decoded): Decoded {
  let out = settings
  for (const [key, now] of RENAMED) {
    const value = given.includes(key) ? settingAt(settings, key) : undefined
    if (value === undefined) continue
    const renamed = mergeSettings(IMPLIED_DEFAULTS[key] ?? {}, settingOf(now, newestValue(key, value)))
    out = mergeSettings(mergeSettings(renamed, without(out, key.split('.'))), IMPLIED[key] ?? {})
  }
  const told = [...warnings]
  for (const key of given) {
    const better = RENAMED.get(key) ?? OUTDATED[key]
    if (OVER.has(key)) told.push(`The '${key}' field is deprecated and will be ignored.`)
    if (better !== undefined) told.push(`The '${key}' field is deprecated. Use the '${better}' field instead.`)
  }
  const keys = given.map((key) => RENAMED.get(key) ?? key)
  return { settings: out, given: keys, warnings: told }
}

function newestValue(key: string, value: Setting): Setting {
  return key === 'tls_min_version' ? (TLS_VERSIONS[String(value)] ?? value) : value
}

function without(settings: Settings, [first = '', ...rest]: string[]): Settings {
  const { [first]: value, ...others } = settings
  if (value === undefined || rest.length === 0) return others
  return { ...others, [first]: without(value as Settings, rest) }
}
