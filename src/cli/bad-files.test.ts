/** No command that reads a file shows a JavaScript error, whatever the file holds. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { cannedAgent, run } from './canned.suite.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-bad-files-'))
after(() => rmSync(folder, { recursive: true }))
const { env } = await cannedAgent({})

const JAVASCRIPT_ERROR =
  /Cannot (read|use|convert|destructure)|is not (a function|iterable|valid JSON)|undefined|\[object |in JSON at|Unexpected (token|end|exception)|call stack|(Type|Range|Syntax)Error/

const VALUES = ['null', '1', '"x"', 'true', '[]', '{}', '[null]', '[1]', '[{}]', '[[]]', '{"a":null}']
/** Each command, and documents with `$` where a value goes. */
const SERVICES = ['service', 'services'].map((key) => `{"${key}":$}`)
const SERVICE_FIELDS = ['check', 'checks', 'connect', 'proxy'].map((key) => `{"service":{"name":"a","${key}":$}}`)
const COMMANDS: Record<string, string[]> = {
  'services register FILE': [...SERVICES, ...SERVICE_FIELDS],
  'services register -node=n FILE': [...SERVICES, ...SERVICE_FIELDS, '{"service":{"port":$}}'],
  'services deregister -node=n FILE': SERVICES,
  'validate FILE': [...SERVICES, '{"watches":$}', '{"config_entries":{"bootstrap":$}}'],
  'config write FILE': ['{"Kind":$}', '{"Kind":"service-defaults","Name":$}', '{"Kind":"service-router","Routes":$}'],
  'config delete -filename FILE': ['{"Kind":$}', '{"Kind":"mesh","Name":$}'],
  'kv import @FILE': ['[{"key":$}]', '[{"key":"a","value":$}]', '[{"key":"a","flags":$}]'],
  'intention create -file FILE': ['{"SourceName":$}', '{"SourceName":"a","DestinationName":"b","Permissions":$}'],
  'connect ca set-config -config-file FILE': ['{"Provider":$}', '{"Config":$}'],
  'acl auth-method create -name=a -type=jwt -config @FILE': [],
  'acl policy create -name=a -rules @FILE': [],
  'acl role create -name=a -templated-policy-file FILE': [
    '{"TemplatedPolicy":$}',
    '{"TemplatedPolicy":{"builtin/node":$}}',
  ],
  'snapshot inspect FILE': [],
}

for (const [line, documents] of Object.entries(COMMANDS)) {
  test(`consul ${line}`, async () => {
    const filled = ['$', ...documents].flatMap((document) => VALUES.map((value) => document.replace('$', value)))
    const path = join(folder, 'file.json')
    const shown: string[] = []
    for (const text of ['', ' ', '{', '{"a" 1}', '{"a":}', '\0', ...filled]) {
      writeFileSync(path, text)
      const argv = line.split(' ').map((word) => word.replace('FILE', path))
      const { out, err } = await run(argv, { env }).catch((error: Error) => ({
        out: '',
        err: `Unexpected exception: ${error}`,
      }))
      if (JAVASCRIPT_ERROR.test(out + err)) shown.push(`${text}: ${out}${err}`)
    }
    assert.deepEqual(shown, [])
  })
}
