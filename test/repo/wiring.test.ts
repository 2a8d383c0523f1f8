/** The files that assemble a server can be read from top to bottom: each component names what it is built from. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const AGENT = resolve(import.meta.dirname, '../../src/agent')
const FILES = [
  'server.ts',
  'server-port.ts',
  'node.ts',
  'raft/open.ts',
  'dispatch/servers/forwarding.ts',
  'dispatch/server-acls.ts',
  'dispatch/open.ts',
  'server/leader/open.ts',
]

/** The top-level functions of a file, without comments and strings. */
function functionsOf(file: string): string[] {
  const code = readFileSync(join(AGENT, file), 'utf8').replace(/\/\*[\s\S]*?\*\/|\/\/.*|'[^'\n]*'|`[^`]*`/g, '')
  return code.match(/^(?:export )?(?:async )?function [\s\S]*?^}$/gm) ?? []
}

function findInFiles(find: (code: string) => string[]): string[] {
  return FILES.flatMap((file) =>
    functionsOf(file)
      .flatMap(find)
      .map((found) => `${file}: ${found}`),
  )
}

test('no dependencies are passed by spreading', () => {
  const spreadArguments = (code: string) => code.match(/\w+\((?:\w+, )?\{[^{}]*\.\.\.\w+[,\s]/g) ?? []
  assert.deepEqual(findInFiles(spreadArguments), [])
})

test('no closure refers to a component that is created after it', () => {
  const usedEarly = (code: string) =>
    Array.from(code.matchAll(/^ {2}const (\w+)\b/gm))
      .filter(({ 1: name, index }) => new RegExp(`(?<![.\\w])${name}\\b(?!:)`).test(code.slice(0, index)))
      .map(([, name]) => name!)
  assert.deepEqual(findInFiles(usedEarly), [], 'let one side register with the other once both exist')
})
