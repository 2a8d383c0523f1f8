/** Turns the objects of a cluster into the files that describe them. */
import { bytesFromText } from '../../../base/text/text.ts'
import { counted, showKey } from '../../../cli/kv/display.ts'
import { BUILT_IN } from './definitions.ts'
import { definitionIn } from './desired.ts'
import { hclText } from './hcl-text.ts'
import {
  belongsToEnrollment,
  type Definition,
  type Fields,
  FOLDERS,
  type Item,
  isSame,
  type Key,
  titleOf,
} from './items.ts'
import { isLikelySecret } from './likely-secrets.ts'
import { foldedPath, isUsableName, KEYS_FILE, keysAsFiles, MANIFEST_FILE, type SetFile } from './paths.ts'
import { Refusal } from './problems.ts'
import { HIDDEN, hiddenPath, isSecretKey, secretsOf, withoutSecrets } from './secrets.ts'
import { syntaxProblem } from './syntax.ts'

export interface ExportOptions {
  name: string
  prefixes: string[]
  secretPrefixes: string[]
  withSecrets: boolean
  onWindows: boolean
}

export interface Export {
  /** The manifest is last, so that an export that is cut short cannot be applied. */
  files: SetFile[]
  items: Item[]
  warnings: string[]
}

/** Keeps Git from converting the line endings of values. */
const GIT_ATTRIBUTES = { path: `${FOLDERS.key}/.gitattributes`, bytes: bytesFromText('* -text\n') }
const FILE_NAME_CHARS_MAX = 128

/** @throws Refusal */
export function exportOf(stored: readonly Item[], options: ExportOptions): Export {
  const { name, prefixes } = options
  const warnings = stored.flatMap((item) => {
    const reason = item.stored?.protection
    return reason && reason !== BUILT_IN ? [`${titleOf(item)} is left out, because it ${reason}`] : []
  })
  const items = stored.filter((item) => !item.stored?.protection && !belongsToEnrollment(item))
  const keys = items.filter((item) => item.kind === 'key')
  const definitions = items.filter((item) => item.kind !== 'key')
  const secretPrefixes = [...options.secretPrefixes, ...unmarkedSecrets(keys, options, warnings)]
  const { files, flagged } = keyFiles(keys, { ...options, secretPrefixes }, warnings)
  const settings = Object.entries({
    name,
    kv_prefixes: prefixes,
    kv_secrets: secretPrefixes,
    kv_unchecked: keys.filter(syntaxProblem).map((key) => key.name),
    kv_flags: Object.fromEntries(flagged.map((key) => [key.name, String(key.flags)])),
  })
  const fields: Fields = Object.fromEntries(settings.filter(([, value]) => Object.keys(value).length > 0))
  if (items.length === 0) fields.allow_empty = true
  const manifest = { path: MANIFEST_FILE, bytes: bytesFromText(hclText(fields)) }
  return { files: [...files, ...definitionFiles(definitions, options, warnings), manifest], items, warnings }
}

/** Where an export would put each of the objects, by ID. */
export function exportedPaths(items: readonly Item[]): Map<string, string> {
  const names = items.flatMap(({ kind, name }) => (kind === 'key' ? name : []))
  const asFiles = keysAsFiles(names, false)
  const taken = new Set<string>()
  const pathOf = (item: Item) => {
    if (item.kind !== 'key') return `${freeStem(item, taken)}.hcl`
    return asFiles.has(item.name) ? `${FOLDERS.key}/${item.name}` : KEYS_FILE
  }
  return new Map(items.map((item) => [item.id, pathOf(item)]))
}

function unmarkedSecrets(keys: readonly Key[], { secretPrefixes, withSecrets }: ExportOptions, warnings: string[]) {
  if (withSecrets) return []
  const names = keys.filter((key) => !isSecretKey(key, secretPrefixes) && isLikelySecret(key)).map(({ name }) => name)
  if (names.length > 0) {
    const found = `${counted(names.length, 'key')} with what looks like a secret, such as ${showKey(names[0]!)}`
    warnings.push(`added to kv_secrets in ${MANIFEST_FILE}: ${found}`)
  }
  return names
}

/** @returns also the keys whose flags the files cannot hold */
function keyFiles(
  stored: readonly Key[],
  { secretPrefixes, withSecrets, onWindows }: ExportOptions,
  warnings: string[],
) {
  const isHidden = (key: Key) => !withSecrets && isSecretKey(key, secretPrefixes)
  const isShown = (key: Key) => withSecrets && isSecretKey(key, secretPrefixes)
  const hidden = stored.filter(isHidden).length
  if (hidden > 0) warnings.push(`"${HIDDEN}" stands for the values of ${counted(hidden, 'key')}; -secrets exports them`)
  const keys = stored.map((key) => (isHidden(key) ? { ...key, value: bytesFromText(HIDDEN) } : key))
  const names = keys.map(({ name }) => name)
  const asFiles = keysAsFiles(names, onWindows)
  const plain = keys.filter(({ name }) => asFiles.has(name))
  const others = keys.filter(({ name }) => !asFiles.has(name))
  const files = plain.map(
    (key): SetFile => ({ path: `${FOLDERS.key}/${key.name}`, bytes: key.value, isSecret: isShown(key) }),
  )
  if (plain.length > 0) files.push(GIT_ATTRIBUTES)
  if (others.length > 0) {
    files.push({ path: KEYS_FILE, bytes: bytesFromText(keysJson(others)), isSecret: others.some(isShown) })
    warnings.push(`${KEYS_FILE} holds ${counted(others.length, 'key')} that no file can be named after`)
  }
  return { files, flagged: plain.filter(({ flags }) => flags !== 0n) }
}

function definitionFiles(definitions: readonly Definition[], { withSecrets }: ExportOptions, warnings: string[]) {
  const taken = new Set<string>()
  return definitions.map((item): SetFile => {
    const secrets = [...secretsOf(item).keys()]
    if (withSecrets && hiddenPath(item)) throw new Refusal(`the token needs acl:write to read all of ${titleOf(item)}`)
    if (!withSecrets && secrets.length > 0) {
      warnings.push(`"${HIDDEN}" stands for ${secrets.join(' and ')} in ${titleOf(item)}; -secrets exports it`)
    }
    const file = definitionFile(withSecrets ? item : withoutSecrets(item), freeStem(item, taken))
    return { ...file, isSecret: withSecrets && secrets.length > 0 }
  })
}

/** Formatted by hand, because `JSON.stringify` cannot write the 64-bit flags. */
function keysJson(keys: readonly Key[]): string {
  const lines = keys.map(({ name, flags, value }) => {
    return `  { "key": ${JSON.stringify(name)}, "flags": ${flags}, "value": "${Buffer.from(value).toString('base64')}" }`
  })
  return `[\n${lines.join(',\n')}\n]\n`
}

/** A path without its extension that no other definition has. */
function freeStem({ kind, name, fields }: Definition, taken: Set<string>): string {
  const folder = kind === 'config' ? `${FOLDERS.config}/${fields.Kind}` : FOLDERS[kind]
  let words = name
  if (kind === 'config') words = name.slice(name.indexOf('/') + 1)
  if (kind === 'binding-rule') words = `${fields.AuthMethod}-${fields.BindName}`
  const safe = (words.match(/[\w-]+/g)?.join('-') ?? 'all').slice(0, FILE_NAME_CHARS_MAX)
  const base = `${folder}/${isUsableName(safe, true) ? safe : `${safe}_`}`
  let stem = base
  for (let count = 2; taken.has(foldedPath(stem)); count++) stem = `${base}-${count}`
  taken.add(foldedPath(stem))
  return stem
}

/** Takes the most readable form that reads back as the same definition. Only JSON can hold a null, for example. */
function definitionFile(definition: Definition, stem: string): SetFile {
  const { kind, fields } = definition
  const forms = [
    ...(kind === 'policy' && fields.Rules ? [{ path: `${stem}.hcl`, text: String(fields.Rules) }] : []),
    { path: `${stem}.hcl`, text: hclText(fields) },
    { path: `${stem}.json`, text: `${JSON.stringify(fields, null, 2)}\n` },
  ]
  const form = forms.find(({ path, text }) => {
    try {
      return isSame(definitionIn(kind, path, text), definition)
    } catch {
      return false
    }
  })
  if (form === undefined) throw new Refusal(`${titleOf(definition)} cannot be written as a file without changing it`)
  return { path: form.path, bytes: bytesFromText(form.text) }
}
