/** Keeps second copies of shared helpers, and decisions on the text of our own errors, out of the source. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const ROOT = resolve(import.meta.dirname, '../..')
const SOURCES = globSync('src/**/*.ts', { cwd: ROOT })
  .filter((file) => !/\.(test|testing|suite)\.ts$|^src\/sim\//.test(file))
  .sort()
  .map((file) => ({ file, text: readFileSync(join(ROOT, file), 'utf8') }))

const filesWith = (pattern: RegExp) => SOURCES.filter(({ text }) => pattern.test(text)).map(({ file }) => file)

test('exponential backoff has one formula', () => {
  const power = /(\b2 \*\* |Math\.pow\(2, |\b1 << )[\w.#(]*(fail|attempt|retr|tries)/i
  const doubling = /(delay|backoff|wait|retry|pause)\w* (\*= 2\b|= Math\.min\(.*(\* 2\b|\b2 \* ))/i
  assert.deepEqual(filesWith(power), ['src/base/time/backoff.ts'])
  assert.deepEqual(filesWith(doubling), [])
})

test("Go's ParseBool has one implementation", () => {
  assert.deepEqual(filesWith(/'TRUE'|\|TRUE\b|[(|]t\|true\b/), ['src/base/go/flags.ts'])
})

test("Node's HTTP clients are each used in one file", () => {
  const named = String.raw`import \{[^}]*\b(Agent|get|request|connect)\b[^}]*\} from`
  const using = (name: string) => new RegExp(String.raw`(${named} |getBuiltinModule\(|import\()'node:${name}'`)
  assert.deepEqual(filesWith(using('https?')), ['src/host/http-client/node-http.ts'])
  assert.deepEqual(filesWith(using('http2')), ['src/host/http2/client.ts'])
})

/** Boundaries at which the errors of another program arrive with nothing but their text. */
const FOREIGN_ERRORS = [
  'src/cli/commands/config.ts', // HTTP response bodies
  'src/cli/commands/kv-history.ts', // HTTP response bodies
  'src/client/transport.ts', // OpenSSL
  'src/host/aws/credentials.ts', // child_process and JSON.parse
  'src/host/http-client/negotiate.ts', // TLS alerts
  'src/host/tls/alerts.ts', // OpenSSL
]

test('our own errors are told apart by class, code or kind, not by text', () => {
  const text = String.raw`(\b(error|cause|result)\.message|\bmessageOf\(\w+\)|\bString\((error|cause)\))`
  const searched = String.raw`(${text}|\bmessage)\??\.(includes|startsWith|endsWith|match)\(`
  const matching = new RegExp(String.raw`${searched}|${text} [!=]== ['"]\w|\.(test|exec)\([^()\n]*${text}`)
  assert.deepEqual(filesWith(matching), FOREIGN_ERRORS)
})
