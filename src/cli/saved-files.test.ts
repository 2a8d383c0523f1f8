/** A file as users save it reads like a clean one, or the message names the cause. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { nodeConfigDisk, parseSource } from '../agent/config/input/files.ts'
import { readKeyPair } from '../client/credentials.ts'
import { cannedAgent, run } from './canned.suite.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-saved-files-'))
after(() => rmSync(folder, { recursive: true }))
const { env, requests } = await cannedAgent({ 'PUT /v1/acl/policy': { body: { ID: 'a', Name: 'a' } } })

const crlf = (text: string) => text.replaceAll('\n', '\r\n')
const cr = (text: string) => text.replaceAll('\n', '\r')
const BY_EDITORS = [
  crlf,
  (text: string) => `\ufeff${crlf(text)}`,
  (text: string) => Buffer.from(`\ufeff${crlf(text)}`, 'utf16le'),
  (text: string) => Buffer.from(`\ufeff${crlf(text)}`, 'utf16le').swap16(),
]
const RULES = 'key_prefix "" { policy = "write" }\n# secrets\nkey "a" { policy = "deny" }\n'

function saved(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

const createPolicy = (content: string | Buffer) =>
  run(['acl', 'policy', 'create', '-name=a', `-rules=@${saved('rules.hcl', content)}`], { env })

test('a setting after a comment takes effect, in each encoding and with each line ending', () => {
  for (const save of [...BY_EDITORS, cr]) {
    const text = nodeConfigDisk.read(saved('a.hcl', save('# ACLs\nacl {\n  // on\n  default_policy = "deny"\n}\n')))
    assert.equal(JSON.stringify(parseSource({ name: 'a', format: 'hcl', text })), '{"acl":[{"default_policy":"deny"}]}')
  }
})

test('a heredoc whose lines end in CR is refused with the cause', async () => {
  const { code, err } = await run(['validate', saved('a.hcl', cr('node_name = <<EOF\na\nEOF\n'))])
  assert.equal(code, 1)
  assert.match(err, /a\.hcl: .*carriage return \(CR\) alone; end lines with LF or CR LF/)
})

test('rules are sent as they were written, unless a CR would hide one from the server', async () => {
  for (const save of BY_EDITORS) {
    assert.equal((await createPolicy(save(RULES))).code, 0)
    assert.equal(JSON.parse(requests.at(-1)!.body).Rules, crlf(RULES))
  }
  const sent = requests.length
  const { code, err } = await createPolicy(cr(RULES))
  assert.deepEqual([code, requests.length], [1, sent])
  assert.match(err, /carriage return \(CR\) alone does not end a comment/)
})

test('UTF-16 without a byte-order mark is refused with the file and the cause', async () => {
  const unmarked = (name: string, text: string) => saved(name, Buffer.from(text, 'utf16le'))
  for (const argv of [
    ['validate', unmarked('saved.hcl', '# ACLs\nacl { enabled = true }')],
    ['validate', unmarked('saved.json', '{}')],
    ['config', 'write', unmarked('saved-entry.hcl', 'Kind = "mesh"')],
    ['acl', 'policy', 'create', '-name=a', `-rules=@${unmarked('saved-rules.hcl', RULES)}`],
    ['members', `-token-file=${unmarked('saved-token', 'secret')}`],
    ['members', `-ca-file=${unmarked('saved-ca.pem', '-----BEGIN')}`],
  ]) {
    const { code, err } = await run(argv, { env })
    assert.equal(code, 1, err)
    assert.match(err, /\/saved[.-][^/]*UTF-16 without a byte-order mark: save it as UTF-8/)
  }
})

test('a key pair is read in each encoding and with each line ending', () => {
  const pem = readFileSync(new URL('../host/testdata/tls/good.pem', import.meta.url), 'utf8')
  for (const save of [...BY_EDITORS, cr]) {
    const path = saved('pair.pem', save(pem))
    assert.deepEqual(readKeyPair(path, path), { cert: pem, key: pem })
  }
})
