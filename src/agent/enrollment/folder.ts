/**
 * The folder of an enrolled node. `state.json` is authoritative, and the PEM files are written from it for the agent's
 * configuration and for other programs. The folder is outside the data directory, so it survives when that is emptied.
 */

import { promises as fs } from 'node:fs'
import { join } from 'node:path'
import { codeOf } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Random, uuid } from '../../base/random.ts'
import { textOfFile } from '../../base/text/file-text.ts'
import { type WholeFileOptions, writeWholeFile } from '../../host/disk/whole-file.ts'
import type { CaKeyPair } from '../../host/x509/types.ts'
import type { Ledger, NodeClaim, ServerAddresses, Trust, WanServer } from '../../model/cluster/enrollment.ts'
import { AGENT_FILE, CA_FILE } from '../config/blocks/enrollment.ts'
import { isCredential } from './secrets.ts'

export const STATE_FILE = 'state.json'
export const MANAGEMENT_TOKEN_FILE = 'management.token'
/** A node key from `consul cluster code`, until the agent has taken it into its state. */
export const NEW_KEY_FILE = 'new-key'
const CA_KEY_FILE = 'ca-key.pem'
const FORMAT = 1

/** Only a server has a ledger. */
export interface NodeState extends Partial<Ledger> {
  Claim: NodeClaim
  Trust: Trust
  /** As in `TrustWithKeys`. */
  CAKeys: string[]
  /** The servers as last seen, possibly including this node. */
  Servers: ServerAddresses[]
  /** As in `NodeRequest`. */
  Keys?: string[]
  /** Set until the leader has recorded the newest of them. */
  HasNewKey?: boolean
  /** The primary one as of `Trust`, for a data directory without a keyring. */
  GossipKey?: string | undefined
  /** As in `Grant`. */
  WANServers?: WanServer[]
  VoucherScope?: string
  /** Identifies the file that lets a first server found its cluster (permit.ts); "" once the server has had a leader. */
  Permit?: string
  /** Set once the node has learned that it was removed. */
  IsRemoved?: true
}

/** How the files are read and written. A command that runs as root has its own way (cli/cluster/root-files.ts). */
export interface FolderFiles {
  read(path: string): Promise<Buffer>
  write(path: string, text: string, options: Omit<WholeFileOptions, 'owner'>): Promise<void>
  remove(path: string): Promise<void>
  makeFolder(path: string): Promise<unknown>
}

export const OWN_FILES: FolderFiles = {
  read: (path) => fs.readFile(path),
  write: writeWholeFile,
  remove: (path) => fs.rm(path, { force: true }),
  makeFolder: (path) => fs.mkdir(path, { recursive: true, mode: 0o755 }),
}

export class EnrollmentFolder {
  readonly path: string
  readonly #files: FolderFiles

  constructor(path: string, files = OWN_FILES) {
    this.path = path
    this.#files = files
  }

  /** @returns undefined if the file does not exist */
  async read(name: string): Promise<string | undefined> {
    try {
      const path = join(this.path, name)
      return textOfFile(await this.#files.read(path), (reason) => new Error(`${path}: ${reason}`))
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return undefined
      throw error
    }
  }

  /** Returns the secret in a file, which is first created if it is missing. Concurrent callers get the same one. */
  async secret(name: string, generate: () => string): Promise<string> {
    const existing = (await this.read(name))?.trim()
    if (existing === '') throw new Error(`${join(this.path, name)} is empty: delete it`)
    if (existing !== undefined) return existing
    const options = { mode: 0o600, isExclusive: true }
    await this.#files.write(join(this.path, name), `${generate()}\n`, options).catch((error: unknown) => {
      if (codeOf(error) !== 'EEXIST') throw error
    })
    return (await this.read(name))?.trim() ?? ''
  }

  /** The file's inode and creation time, which tell it from its copies. */
  async identify(name: string): Promise<string> {
    const { ino, birthtimeNs } = await fs.stat(join(this.path, name), { bigint: true })
    return `${ino}-${birthtimeNs}`
  }

  remove(name: string): Promise<void> {
    return this.#files.remove(join(this.path, name))
  }

  /** The secret of the first ACL token of a new cluster. */
  managementToken(random: Random): Promise<string> {
    return this.secret(MANAGEMENT_TOKEN_FILE, () => uuid(random))
  }

  /** @returns undefined if the file does not exist. @throws Error if it is damaged */
  async readState(): Promise<NodeState | undefined> {
    const text = await this.read(STATE_FILE)
    if (text === undefined) return undefined
    try {
      const { Format, ...state } = JSON.parse(text) as NodeState & { Format: number }
      if (Format > FORMAT) throw new Error('a later version has written it')
      const { Claim, Trust, CAKeys, Servers } = state
      const hasLists = [Trust?.Roots, Trust?.Chain, Trust?.FormerRoots, CAKeys, Servers].every(Array.isArray)
      if (!hasLists || !isCredential(Claim?.Credential ?? '')) throw new Error('fields are missing')
      return state
    } catch (error) {
      // The message of a syntax error quotes the text, which has secrets.
      const reason = error instanceof SyntaxError ? 'it is not valid JSON' : messageOf(error)
      throw new Error(`cannot use ${join(this.path, STATE_FILE)}: ${reason}`)
    }
  }

  async writeState(state: NodeState): Promise<void> {
    await this.#replace(STATE_FILE, `${JSON.stringify({ Format: FORMAT, ...state }, null, 2)}\n`, 0o600)
    await this.#replace(CA_FILE, state.Trust.Roots.join(''), 0o644)
    if (state.CAKeys.length > 0) await this.#replace(CA_KEY_FILE, state.CAKeys[0]!, 0o600)
  }

  /** @param pair whose certificate is followed by its chain */
  writeCertificate({ certificate, privateKey }: CaKeyPair): Promise<void> {
    return this.#replace(AGENT_FILE, certificate + privateKey, 0o600)
  }

  writeNewKey(key: string): Promise<void> {
    return this.#replace(NEW_KEY_FILE, `${key}\n`, 0o600)
  }

  async #replace(name: string, text: string, mode: number): Promise<void> {
    if ((await this.read(name)) === text) return
    await this.#files.write(join(this.path, name), text, { mode })
  }
}
