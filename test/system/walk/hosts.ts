/** Host names for the agents, in a file that covers /etc/hosts within the walk's own mount namespace. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { isIsolated } from './isolation.ts'

const SYSTEM_FILE = '/etc/hosts'

export class Hosts {
  readonly #file: string
  readonly #original = readFileSync(SYSTEM_FILE, 'utf8')

  /** Call before the first agent starts, since each gets a copy of the mount table. */
  constructor(file: string) {
    assert.ok(isIsolated(), 'host names need a private mount namespace')
    this.#file = file
    writeFileSync(file, this.#original)
    execFileSync('mount', ['--bind', file, SYSTEM_FILE])
  }

  /** Writes over the old lines without truncating the file, so that a concurrent lookup finds its name. */
  set(addresses: ReadonlyMap<string, string>): void {
    const lines = [...addresses].map(([name, address]) => `${address.padEnd(15)} ${name}\n`)
    writeFileSync(this.#file, `${this.#original}\n${lines.join('')}`, { flag: 'r+' })
  }

  remove(): void {
    execFileSync('umount', [SYSTEM_FILE])
  }
}
