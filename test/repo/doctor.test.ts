/** Checks the texts of `consul doctor`: whatever they name exists, and a backup precedes each step that can lose data. */
import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import { type AnyNode, parse } from 'acorn'
import { AGENT_FLAGS } from '../../src/agent/config/input/flags.ts'
import { CONFIG_SHAPE, KEYS } from '../../src/agent/config/keys.ts'
import { readManual } from '../../src/cli/manual/pages.ts'
import { sectionText } from '../../src/cli/manual/sections.ts'
import { TABLE } from '../../src/main/table.ts'
import { FAILURES } from '../../src/tools/doctor/checks/log.ts'
import { BACKUP } from '../../src/tools/doctor/wording.ts'
import { readPage } from '../support/pages.ts'
import { ROOT } from '../support/process.ts'

const sourceOf = (pattern: string) =>
  globSync(pattern, { cwd: ROOT })
    .filter((file) => !file.endsWith('.test.ts'))
    .map((file) => readPage(file))
    .join('\n')

test('every page and section that a finding names exists', () => {
  const links = [...sourceOf('src/tools/doctor/**/*.ts').matchAll(/'([\w/-]+\.md)(?:#([\w-]+))?'/g)]
  assert.ok(links.length > 50)
  const manual = readManual()
  const broken = links.filter(
    ([, page, anchor]) => !manual.has(page!) || (anchor && sectionText(manual.get(page!)!, anchor) === undefined),
  )
  assert.deepEqual(
    broken.map(([link]) => link),
    [],
  )
})

test('the reference lists every check', () => {
  const names = Array.from(
    sourceOf('src/tools/doctor/{checks/*,local*}.ts').matchAll(/Check: '([\w-]+)'/g),
    ([, name]) => name,
  )
  assert.ok(names.length > 30)
  const reference = readPage('docs/reference/doctor.md')
  assert.deepEqual(
    names.filter((name) => !reference.includes(`\`${name}\``)),
    [],
  )
})

// Agents of earlier versions report only the text of a problem, so the messages are its identity.
test('the source has every message of the logged failures', () => {
  const source = sourceOf('src/{agent,base,cli/agent,core,host,model,serve}/**/*.ts')
  const alternatives = FAILURES.flatMap(([pattern]) => pattern.source.match(/(?:\(.*?\)|[^|^])+/g)!)
  assert.deepEqual(
    alternatives.filter((each) => !new RegExp(each).test(source)),
    [],
  )
})

/** All strings and templates, with `X` for each value but a backup. */
function* textsIn(value: unknown): Iterable<string> {
  if (typeof value !== 'object' || value === null) return
  const node = value as AnyNode
  if (/^Import/.test(node.type)) return
  const text = textOf(node)
  if (text !== undefined) yield text
  for (const child of Object.values(node)) for (const inner of textsIn(child)) if (!text?.includes(inner)) yield inner
}

function textOf(node: AnyNode | undefined): string | undefined {
  if (node === undefined) return ''
  if (node.type === 'Literal' && typeof node.value === 'string') return node.value
  if (node.type === 'TaggedTemplateExpression') return textOf(node.quasi)
  if (node.type === 'TemplateLiteral')
    return node.quasis.map(({ value }, at) => value.cooked + (textOf(node.expressions[at]) ?? 'X')).join('')
  if (node.type !== 'MemberExpression' || node.object.type !== 'Identifier' || node.property.type !== 'Identifier')
    return undefined
  return node.object.name === 'BACKUP' ? BACKUP[node.property.name as keyof typeof BACKUP] : undefined
}

const TEXTS = globSync(['src/tools/doctor/**/*.ts', 'src/model/cluster/{join-remedy,set-aside}.ts'], { cwd: ROOT })
  .filter((file) => !file.endsWith('.test.ts'))
  .flatMap((file) => [
    ...textsIn(parse(stripTypeScriptTypes(readPage(file)), { ecmaVersion: 'latest', sourceType: 'module' })),
  ])

const found = (pattern: RegExp) => [...new Set(TEXTS.flatMap((text) => text.match(pattern) ?? []))]

/** The names of the fields at any depth, such as those of a check. */
function fieldsIn(shape: unknown, seen = new Set<unknown>()): string[] {
  if (typeof shape !== 'object' || shape === null || seen.has(shape)) return []
  seen.add(shape)
  const [names, inner] = shape instanceof Map ? [[...shape.keys()], [...shape.values()]] : [[], Object.values(shape)]
  return [...names, ...inner.flatMap((each) => fieldsIn(each, seen))]
}

test('every configuration key that a text names exists', () => {
  const words = found(/(?<![\w./-])[a-z]+(?:[._][a-z]+)+(?![\w/-])/g)
  const fields = new Set(fieldsIn(CONFIG_SHAPE))
  const paths = [...KEYS.keys()].map((key) => `.${key}.`)
  const isFileOrHost = /\.(?:json|lock|conf|consul|service)$/
  const ofOtherLanguages = [
    'lan_ipv4',
    'lan_ipv6',
    'key_prefix',
    'node_prefix',
    'service_prefix',
    'query_prefix',
    'prepared_query',
  ]
  const isKnown = (word: string) => fields.has(word) || paths.some((path) => path.includes(`.${word}.`))
  assert.ok(words.length > 60)
  assert.deepEqual(
    words.filter((word) => !isKnown(word) && !isFileOrHost.test(word) && !ofOtherLanguages.includes(word)),
    [],
  )
})

test('every command that a text names exists, and has the flags that are named', async () => {
  const table = new Map(Object.entries(TABLE))
  const lines = found(/(?<=^|["'(]|(?:sudo|with|since|&&|\|) )consul [a-z][^"'|&)]*/g)
  const allFlags = new Set<string>(AGENT_FLAGS.map(({ name }) => name))
  const flagsIn = (text: string) => text.match(/(?<=(?:^|[ "])-)[a-z][a-z-]+/g) ?? []
  assert.ok(lines.length > 30)
  for (const line of lines) {
    const name = [...table.keys()]
      .filter((each) => `${line} `.startsWith(`consul ${each} `))
      .sort()
      .at(-1)
    const hasSubcommands = [...table.keys()].some((each) => each.startsWith(`${name} `))
    assert.ok(name !== undefined && (!hasSubcommands || line.startsWith(`consul ${name} -`)), `no command: ${line}`)
    const flags = (await table.get(name)!.module()).commands[name]!.flags.map((flag) => flag.name)
    for (const flag of flagsIn(line)) assert.ok(flags.includes(flag), `no flag -${flag}: ${line}`)
    for (const flag of flags) allFlags.add(flag)
  }
  const loose = TEXTS.flatMap((text) => flagsIn(text.replace(/\b(?:ss|find) (?:X )?-[^"]*/g, '')))
  assert.deepEqual(
    loose.filter((flag) => !allFlags.has(flag)),
    [],
  )
})

test('every environment variable that a text names is documented', () => {
  const reference = sourceOf('docs/reference/**/*.md')
  assert.deepEqual(
    found(/\bCONSUL_\w+/g).filter((name) => !new RegExp(`\\b${name}\\b`).test(reference)),
    [],
  )
})

test('a backup precedes every step that can lose data', () => {
  const destructive =
    /(?<!never )\b(?:delete|erase|wipe|rm|rebuild|remove-peer|peers\.json|snapshot restore|cluster remove|migrate data|empty (?:\w+ )?(?:data|directory)\w*|sed -i(?!\.))\b/i
  const backups = [...Object.values(BACKUP), 'save a snapshot']
  const steps = TEXTS.filter((text) => destructive.test(text))
  assert.ok(steps.length > 8)
  assert.deepEqual(
    steps.filter((text) => !backups.some((backup) => text.slice(0, text.search(destructive)).includes(backup))),
    [],
  )
})
