/** Runs a third-party program with the configuration and the ACL rules that the manual gives for it. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { HttpsDatacenter } from '../../support/https-datacenter.ts'
import { blocksOf, readPage, sectionOf } from '../../support/pages.ts'
import { httpRequest } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

export const GUIDE = readPage('docs/guides/integrations.md')
const WAIT_MS = 120_000
const OUTPUT_CHARS_MAX = 8_000
const JAVA_STACK_FRAMES = /^\tat .*\n/gm

type Endpoint = Omit<HttpsDatacenter, 'env'>

/** A program that follows the service `web` and, if it reads KV, a greeting. */
export interface Integration<Running extends Consumer = Consumer> {
  name: string
  skip: string | false
  /** The key from which it reads the greeting. */
  greetingKey?: string
  /** Returns before the program is ready. */
  start(datacenter: Endpoint): Promise<Running>
}

export interface Consumer extends Process {
  /** The ports of the instances of `web` that it uses now, in any order. */
  instances(): Promise<number[]>
  greeting?(): Promise<string | undefined>
}

export interface Process {
  exited(): boolean
  /** The end of its log. */
  output(): string
  clearOutput(): void
  /** @param signal SIGKILL by default */
  stop(signal?: NodeJS.Signals): Promise<void>
}

/**
 * Creates a token with the rules in a section of the guide, and a folder with that section's files and `ca.pem`.
 * @returns the folder
 */
export async function configure({ mesh, address, caFile }: Endpoint, heading: string): Promise<string> {
  const blocks = blocksOf(sectionOf(GUIDE, heading))
  const token = await mesh.token({ rules: blocks.find(({ text }) => text.includes('{ policy = '))!.text })
  const folder = mkdtempSync(join(mesh.folder, 'program-'))
  copyFileSync(caFile, join(folder, 'ca.pem'))
  for (const { file, text } of blocks) {
    if (file === undefined) continue
    writeFileSync(join(folder, file), text.replaceAll('8501', address.split(':')[1]!).replaceAll('"..."', `"${token}"`))
  }
  return folder
}

/** The program gets no other variables, so that no proxy or credentials of the user apply. */
export function startProcess(folder: string, command: string, args: string[]): Process {
  const env = { HOME: folder, PATH: process.env.PATH }
  const child = spawn(command, args, { cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  const record = (text: unknown) => {
    output = `${output}${text}`.replace(JAVA_STACK_FRAMES, '').slice(-OUTPUT_CHARS_MAX)
  }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', record)
  const closed = once(child, 'close').catch(record)
  return {
    exited: () => child.exitCode !== null || child.signalCode !== null,
    output: () => output,
    clearOutput() {
      output = ''
    },
    async stop(signal = 'SIGKILL') {
      child.kill(signal)
      await closed
    },
  }
}

/** @returns the body; rejects unless the status is 200 */
export async function call(port: number, method: string, path: string): Promise<string> {
  const { status, body } = await httpRequest(port, method, path)
  if (status !== 200) throw new Error(`${method} ${path}: ${status} ${body}`)
  return body
}

/** Polls until `read` returns the expected value. Fails with the program's log if it exits before that. */
export async function eventually<T>(program: Process, read: () => Promise<T>, expected: T): Promise<void> {
  const wasRunning = !program.exited()
  let last: unknown
  const diagnostics = () => `last: ${JSON.stringify(last)}\n${program.output()}`
  await makeUntil(WAIT_MS, diagnostics)(JSON.stringify(expected), async () => {
    last = await read().catch(String)
    return isDeepStrictEqual(last, expected) || (wasRunning && program.exited())
  })
  assert.deepEqual(last, expected, diagnostics())
}
