/**
 * Secret keys, and the secret fields of definitions. In a file, the placeholder stands for the value that the cluster
 * has.
 */

import {
  type Change,
  type Definition,
  type DefinitionKind,
  type Fields,
  hasPrefix,
  type Item,
  mapStrings,
} from './items.ts'
import { searchableText } from './likely-secrets.ts'
import { KEYS_FILE } from './paths.ts'

/** Also what the servers return for a prepared query's token, unless the caller has `acl:write`. */
export const HIDDEN = '<hidden>'

/** Only a diff has this, from which it may be copied into a file. */
const CHANGED = '<hidden, changed>'
/** Leaves room for UTF-16 and white space. */
const PLACEHOLDER_BYTES_MAX = 1024

/** An editor or a heredoc may have added white space. */
const isPlaceholder = (text: string) => [HIDDEN, CHANGED].includes(text.trim())

const SECRET_PATHS: Partial<Record<DefinitionKind, RegExp>> = {
  'auth-method': /^Config\..*(Secret|ServiceAccountJWT|PemKey)$/i,
  query: /^Token$/,
}

function isSecret({ kind, fields }: Definition, path: string, text: string): boolean {
  if (fields.Kind === 'inline-certificate') return path === 'PrivateKey'
  // A key set is public, unless it has a symmetric or a private key.
  if (path === 'JSONWebKeySet.Local.JWKS')
    return isPlaceholder(text) || /"[kd]"\s*:/.test(Buffer.from(text, 'base64').toString())
  return SECRET_PATHS[kind]?.test(path) === true
}

function mapSecrets(definition: Definition, replace: (text: string, path: string) => string): Fields {
  return mapStrings(definition.fields, (text, steps) => {
    const path = steps.join('.')
    return text !== '' && isSecret(definition, path, text) ? replace(text, path) : text
  })
}

/** By path. */
export function secretsOf(definition: Definition | undefined): Map<string, string> {
  const secrets = new Map<string, string>()
  if (definition === undefined) return secrets
  mapSecrets(definition, (text, path) => {
    secrets.set(path, text)
    return text
  })
  return secrets
}

/** @param earlier a secret that differs from the one in this version is marked */
export function withoutSecrets(definition: Definition, earlier?: Definition): Definition {
  const before = secretsOf(earlier)
  const hide = (text: string, path: string) => ((before.get(path) ?? text) === text ? HIDDEN : CHANGED)
  return { ...definition, fields: mapSecrets(definition, hide) }
}

export const isSecretKey = ({ kind, name }: Item, prefixes: readonly string[]) =>
  kind === 'key' && hasPrefix(name, prefixes)

export function isHiddenKey(item: Item | undefined): boolean {
  return item?.kind === 'key' && item.value.length <= PLACEHOLDER_BYTES_MAX && isPlaceholder(searchableText(item.value))
}

/** Replaces each placeholder for which the cluster has a value. */
export function withStoredSecrets(written: Item, stored: Item | undefined, secretPrefixes: readonly string[]): Item {
  if (written.kind === 'key') {
    return stored?.kind === 'key' && isSecretKey(written, secretPrefixes) && isHiddenKey(written)
      ? { ...written, value: stored.value }
      : written
  }
  const known = secretsOf(stored as Definition | undefined)
  return {
    ...written,
    fields: mapSecrets(written, (text, path) => (text.trim() === HIDDEN && known.get(path)) || text),
  }
}

/** The paths of all placeholders, also in fields that are not secret. */
export function placeholderPaths(definition: Definition | undefined): string[] {
  const paths: string[] = []
  mapStrings(definition?.fields ?? {}, (text, steps) => {
    if (isPlaceholder(text)) paths.push(steps.join('.'))
    return text
  })
  return paths
}

/** The names of the new keys that take the value of a removed secret key to a place that is not marked as secret. */
export function movedSecrets(added: readonly Item[], removed: readonly Item[], prefixes: readonly string[]): string[] {
  const textOf = (item: Item) => (item.kind === 'key' && !isHiddenKey(item) ? searchableText(item.value).trim() : '')
  const secrets = new Set(removed.filter((item) => isSecretKey(item, prefixes)).map(textOf))
  secrets.delete('')
  if (secrets.size === 0) return []
  return added.filter((item) => !isSecretKey(item, prefixes) && secrets.has(textOf(item))).map(({ name }) => name)
}

/** The names of the keys that links make copies of a file with a secret, or of one that is kept out of Git. */
export function linkedSecrets(
  items: readonly Item[],
  ignored: readonly string[],
  prefixes: readonly string[],
): string[] {
  if (!items.some(({ source }) => source?.target)) return []
  const placeOf = ({ source }: Item) => source?.target ?? source?.file
  const secret = new Set(items.filter((item) => holdsSecret(item, prefixes)).map(placeOf))
  const untracked = new Set(ignored)
  return items
    .filter((item) => item.kind === 'key' && !isSecretKey(item, prefixes))
    .filter(
      (key) =>
        key.source?.file !== KEYS_FILE &&
        (secret.has(placeOf(key)) || (key.source?.target && untracked.has(key.source.file))),
    )
    .map(({ name }) => name)
}

/** Whether the servers would send an auth method's present secret to another address. */
export function redirectsSecret({ before, after }: Change): boolean {
  if (before?.kind !== 'auth-method' || after?.kind !== 'auth-method') return false
  const addressOf = ({ fields }: Definition) =>
    Object.entries(fields.Config ?? {}).find(([name]) => /^(Host|OIDCDiscoveryURL)$/i.test(name))?.[1]
  const known = new Set(secretsOf(before).values())
  return addressOf(before) !== addressOf(after) && [...secretsOf(after).values()].some((secret) => known.has(secret))
}

export const holdsSecret = (item: Item, prefixes: readonly string[]) =>
  item.kind === 'key' ? isSecretKey(item, prefixes) : secretsOf(item).size > 0

/** The path of a secret that is only a placeholder. */
export function hiddenPath(definition: Definition | undefined): string | undefined {
  return [...secretsOf(definition)].find(([, text]) => text === HIDDEN)?.[0]
}
