/** No configuration key, stored field, table or feature can be added without deciding what a rollback does with it. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { NO_CONSUL_1_16 } from '../../../../test/support/real-consul.ts'
import type { Shape } from '../../../agent/config/input/shapes.ts'
import { CONFIG_SHAPE } from '../../../agent/config/keys.ts'
import { ROW_USES } from '../../../core/methods/feature-uses.ts'
import type { TableName } from '../../../core/store/engine/rows.ts'
import { ENTRY_FIELDS } from '../../../model/config-entries/config-entry.ts'
import type { Feature } from '../../../model/features.ts'
import type { Field } from '../../../model/fields.ts'
import { RECORD_KINDS } from '../../../wire/archive/records.ts'
import type { Shape as WireShape } from '../../../wire/schema.ts'
import { canonicalKey, checkSettings, REJECTED_KEYS } from './settings.ts'
import { ROW_NAMES } from './state.ts'
import { FATES } from './uses.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-rollback-'))
after(() => rmSync(folder, { recursive: true }))

/** A line of such a file has a block or struct, and then its names. */
function unlisted(file: string, names: Iterable<string>): string[] {
  const lines = readFileSync(join(import.meta.dirname, 'testdata', file), 'utf8').match(/^[^#\n].*/gm) ?? []
  const listed = new Set(
    lines.map((line) => line.split(' ')).flatMap(([of, ...all]) => all.map((name) => `${of} ${name}`)),
  )
  return [...new Set(names)].filter((name) => !listed.has(name))
}

/** A value with all keys but the sidecar, which repeats the service. */
function withAllKeys(shape: Shape, block: string, accepted: Set<string>): unknown {
  if (typeof shape === 'string') return shape === 'string' ? '' : shape === 'bool' ? false : shape === 'object' ? {} : 0
  if (shape.kind !== 'struct') return shape.kind === 'list' ? [withAllKeys(shape.of, block, accepted)] : {}
  const fields = [...shape.fields].filter(([name]) => name !== 'sidecar_service')
  return Object.fromEntries(
    fields.map(([name, of]) => {
      const key = canonicalKey(block, name)
      if (REJECTED_KEYS.includes(key)) return [name, withAllKeys(of, key, new Set())]
      accepted.add(`${block || '.'} ${name}`)
      // Consul decodes it as a time.
      return [name, key === 'build_date' ? null : withAllKeys(of, key, accepted)]
    }),
  )
}

const acceptedKeys = new Set<string>()
const allKeysFile = join(folder, 'all.json')
writeFileSync(allKeysFile, JSON.stringify(withAllKeys(CONFIG_SHAPE, '', acceptedKeys)))

test("each configuration key is either Consul's, or named as one that it rejects", () => {
  assert.deepEqual(
    unlisted('consul-keys.txt', acceptedKeys),
    [],
    'add these to settings.ts, unless Consul 1.16.4 has them',
  )
  const named = checkSettings([`-config-file=${allKeysFile}`]).findings.filter(({ standing }) => standing === 'fails')
  const keys = named.map(({ says }) => /^remove (?:the block )?([\w.]+)/.exec(says)![1])
  assert.deepEqual(keys.sort(), REJECTED_KEYS.toSorted())
})

test('Consul 1.16.4 rejects exactly those keys', { skip: NO_CONSUL_1_16 }, () => {
  const { stderr } = spawnSync(process.env.REAL_CONSUL_1_16!, ['validate', allKeysFile], { encoding: 'utf8' })
  const keys = [...stderr.matchAll(/invalid config key (\S+)/g)].map(([, key]) =>
    key!.replace(/^service(s\[0\])?\./, 'services.'),
  )
  assert.deepEqual([...new Set(keys)].sort(), REJECTED_KEYS.toSorted())
})

test('keys are found in sidecars, flags and bootstrap entries, in any case, but not among free-form keys', () => {
  const found = (hcl: string) => checkSettings([`-hcl=${hcl}`]).findings.map(({ says }) => says)
  assert.deepEqual(found('service { name = "a" connect { sidecar_service { Locality { region = "r" } } } }'), [
    'remove services.locality',
  ])
  assert.deepEqual(found('proconsul {}'), ['remove proconsul'])
  assert.deepEqual(found('node_meta { proconsul = "x" } ports { dns = 53 } locality { region = "r" }'), [])
  const entry = 'kind = "file-system-certificate" name = "edge" certificate = "/c" private_key = "/k"'
  assert.deepEqual(found(`config_entries { bootstrap = [{ ${entry} }] }`), [
    'remove file-system-certificate edge from config_entries.bootstrap',
  ])
  assert.equal(checkSettings([`-config-file=${folder}/none`]).findings[0]?.standing, 'unseen')
})

test('a file is named if Consul cannot read its encoding', () => {
  for (const [format, text] of Object.entries({ json: '{"datacenter":"a"}\r\n', hcl: 'datacenter = "a"\r\n' })) {
    const file = join(folder, `encoded.${format}`)
    const found = (bytes: Buffer) => {
      writeFileSync(file, bytes)
      return checkSettings([`-config-file=${file}`]).findings.map(({ standing, says }) => `${standing}: ${says}`)
    }
    assert.deepEqual(found(Buffer.from(text)), [])
    for (const bytes of [Buffer.from(`\uFEFF${text}`), Buffer.from(`\uFEFF${text}`, 'utf16le')])
      assert.deepEqual(found(bytes), ['fails: save it as UTF-8 without a byte-order mark'])
  }
})

function* wireFields(shape: WireShape, at: string, above: WireShape[] = []): Generator<string> {
  if (above.includes(shape)) return
  if (shape.kind === 'pointer') yield* wireFields(shape.to, at, [...above, shape])
  else if ('of' in shape) yield* wireFields(shape.of, at, [...above, shape])
  else if (shape.kind === 'struct') {
    for (const [name, of] of Object.entries(shape.fields)) {
      yield `${at} ${name}`
      yield* wireFields(of, `${at}.${name}`, [...above, shape])
    }
  }
}

/** Without the fields that are marked `since`, which the check finds by that mark. */
function* entryFields(field: Field): Generator<string> {
  if ('of' in field) yield* entryFields(field.of)
  if (field.kind !== 'struct') return
  for (const [name, of] of Object.entries(field.fields)) {
    if (of.since !== undefined) continue
    yield `${field.name} ${name}`
    yield* entryFields(of)
  }
}

test('each field of a snapshot has been reviewed', () => {
  const fields = [
    ...RECORD_KINDS.flatMap(({ name, shape }) => [`records ${name}`, ...wireFields(shape, name)]),
    ...Object.values(ENTRY_FIELDS).flatMap((field) => [...entryFields(field)]),
  ]
  assert.deepEqual(unlisted('stored-fields.txt', fields), [], 'see the head of testdata/stored-fields.txt')
})

test('the check reads each table that can hold a feature, and says what becomes of the feature', () => {
  for (const [feature, tables] of Object.entries(ROW_USES)) {
    for (const table of Object.keys(tables)) {
      assert.notEqual(ROW_NAMES[table as TableName], null, table)
      assert.ok('stored' in FATES[feature as Feature], feature)
    }
  }
})
