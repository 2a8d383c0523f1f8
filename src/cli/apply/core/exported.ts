/** Turns the objects of a cluster into the files that describe them. */
import { bytesFromText } from '../../../base/text/text.ts'
import { counted } from '../../kv/display.ts'
import { BUILT_IN } from './definitions.ts'
import { definitionIn } from './desired.ts'
import { hclText } from './hcl-text.ts'
import { type Definition, type Fields, FOLDERS, hasPrefix, type Item, isSame, type Key, titleOf } from './items.ts'
import { foldedPath, isUsableName, KEYS_FILE, keysAsFiles, MANIFEST_FILE, type SetFile } from './paths.ts'
import { Refusal } from './problems.ts'
import { HIDDEN, hiddenPath, secretsOf, withoutSecrets } from './secrets.ts'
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
  const { name, prefixes, secretPrefixes, withSecrets, onWindows } = options
  const warnings: string[] = []
  const isSecretKey = (item: Item) => item.kind === 'key' && hasPrefix(item.name, secretPrefixes)
  const items = stored.filter((item) => {
    const protection = item.stored?.protection
    if (protection && protection !== BUILT_IN) warnings.push(`${titleOf(item)} is left out, because it ${protection}`)
    return !protection && (withSecrets || !isSecretKey(item))
  })
  const secretKeys = withSecrets ? 0 : stored.filter(isSecretKey).length
  if (secretKeys > 0) warnings.push(`left out ${counted(secretKeys, 'secret key')}; -secrets exports them`)

  const keys = items.filter((item) => item.kind === 'key')
  const names = keys.map((key) => key.name)
  const asFiles = keysAsFiles(names, onWindows)
  const [plain, others] = [keys.filter((key) => asFiles.has(key.name)), keys.filter((key) => !asFiles.has(key.name))]
  const files = plain.map((key): SetFile => {
    return { path: `${FOLDERS.key}/${key.name}`, bytes: key.value, isSecret: isSecretKey(key) }
  })
  if (plain.length > 0) files.push(GIT_ATTRIBUTES)
  if (others.length > 0) {
    files.push({ path: KEYS_FILE, bytes: bytesFromText(keysJson(others)), isSecret: others.some(isSecretKey) })
    warnings.push(`${counted(others.length, 'key')} cannot be named as a file, and went into ${KEYS_FILE}`)
  }

  const taken = new Set<string>()
  for (const item of items.filter((each) => each.kind !== 'key')) {
    const secrets = [...secretsOf(item).keys()]
    if (withSecrets && hiddenPath(item)) throw new Refusal(`the token needs acl:write to read all of ${titleOf(item)}`)
    if (!withSecrets && secrets.length > 0) {
      warnings.push(`${titleOf(item)} has "${HIDDEN}" in place of ${secrets.join(' and ')}; -secrets exports it`)
    }
    const file = definitionFile(withSecrets ? item : withoutSecrets(item), freeStem(item, taken))
    files.push({ ...file, isSecret: withSecrets && secrets.length > 0 })
  }

  const flagged = plain.filter(({ flags }) => flags !== 0n)
  const settings = Object.entries({
    name,
    kv_prefixes: prefixes,
    kv_secrets: secretPrefixes,
    kv_unchecked: keys.filter(syntaxProblem).map((key) => key.name),
    kv_flags: Object.fromEntries(flagged.map((key) => [key.name, String(key.flags)])),
  })
  const manifest: Fields = Object.fromEntries(settings.filter(([, value]) => Object.keys(value).length > 0))
  if (items.length === 0) manifest.allow_empty = true
  files.push({ path: MANIFEST_FILE, bytes: bytesFromText(hclText(manifest)) })
  return { files, items, warnings }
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
