/**
 * Secret keys, and the secret fields of definitions. In a file, the placeholder stands for the value that the cluster
 * has.
 */
import { textOfFile } from '../../../base/text/file-text.ts'
import { type Definition, type DefinitionKind, type Fields, hasPrefix, type Item, mapStrings } from './items.ts'

/** Also what the servers return for a prepared query's token, unless the caller has `acl:write`. */
export const HIDDEN = '<hidden>'

const SECRET_PATHS: Partial<Record<DefinitionKind, RegExp>> = {
  'auth-method': /^Config\..*(Secret|ServiceAccountJWT|PemKey)$/i,
  query: /^Token$/,
}

function isSecret({ kind, fields }: Definition, path: string, text: string): boolean {
  if (fields.Kind === 'inline-certificate') return path === 'PrivateKey'
  // A key set is public, unless it has a symmetric or a private key.
  if (path === 'JSONWebKeySet.Local.JWKS')
    return text === HIDDEN || /"[kd]"\s*:/.test(Buffer.from(text, 'base64').toString())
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
  const hide = (text: string, path: string) => ((before.get(path) ?? text) === text ? HIDDEN : '<hidden, changed>')
  return { ...definition, fields: mapSecrets(definition, hide) }
}

export const isSecretKey = ({ kind, name }: Item, prefixes: readonly string[]) =>
  kind === 'key' && hasPrefix(name, prefixes)

/** An editor may have added a newline to the placeholder. */
export function isHiddenKey(item: Item, secretPrefixes: readonly string[]): boolean {
  return item.kind === 'key' && isSecretKey(item, secretPrefixes) && textOfFile(item.value).trim() === HIDDEN
}

/** Replaces each placeholder for which the cluster has a value. */
export function withStoredSecrets(written: Item, stored: Item | undefined, secretPrefixes: readonly string[]): Item {
  if (written.kind === 'key') {
    return stored?.kind === 'key' && isHiddenKey(written, secretPrefixes)
      ? { ...written, value: stored.value }
      : written
  }
  const known = secretsOf(stored as Definition | undefined)
  return { ...written, fields: mapSecrets(written, (text, path) => (text === HIDDEN && known.get(path)) || text) }
}

/** The path of a secret that is only a placeholder. */
export function hiddenPath(definition: Definition | undefined): string | undefined {
  return [...secretsOf(definition)].find(([, text]) => text === HIDDEN)?.[0]
}
