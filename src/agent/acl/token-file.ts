/**
 * The file of the tokens that were set at runtime. It has Consul's format, and one more key, which Consul ignores: a
 * digest of the configured token that each one replaces. Without that key, the file was written under
 * `acl.enable_token_persistence = true`, and counts only under that setting.
 */
import { hash } from 'node:crypto'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Cancel, Disk, Host } from '../../host/host.ts'
import { TOKEN_KINDS, type TokenKind } from '../config/blocks/acl.ts'

const TOKEN_FILE = 'acl-tokens.json'
/** The key of the recovery token in files written by Consul before 1.11. */
const LEGACY_RECOVERY_KEY = 'agent_master'
const SAVE_RETRY_MS: Millis = 5000
const NO_TOKENS = '{}'

export interface StoredToken {
  kind: TokenKind
  secret: string
  /** The `digestOf` the configured token that it replaces; undefined if it replaces any. */
  replaces?: string | undefined
}

export const digestOf = (configured: string): string => hash('sha256', configured)

export interface TokenFileDeps {
  disk: Pick<Disk, 'readFile' | 'writeFile' | 'removeFile'>
  host: Pick<Host, 'log' | 'now' | 'wake'>
}

export class TokenFile {
  readonly #deps: TokenFileDeps
  /** The file's content, of which one without digests counts as empty. Undefined after a failed write. */
  #saved: string | undefined = NO_TOKENS
  #cancelRetry: Cancel | undefined
  #isStopped = false

  constructor(deps: TokenFileDeps) {
    this.#deps = deps
  }

  /** @param isRequired whether it rejects if the disk fails. A corrupt file has no tokens. */
  async read(isRequired: boolean): Promise<StoredToken[]> {
    const { disk, host } = this.#deps
    const warn = (error: unknown) => void host.log.warn('unable to load persisted tokens', { error: messageOf(error) })
    const reading = disk.readFile(TOKEN_FILE)
    const bytes = await (isRequired ? reading : reading.catch(warn))
    try {
      const stored = bytes === undefined ? [] : parseTokenFile(Buffer.from(bytes).toString())
      if (stored.some(({ replaces }) => replaces !== undefined)) this.#saved = formatTokenFile(stored)
      return stored
    } catch (error) {
      warn(error)
      return []
    }
  }

  /** Writes the tokens as Consul does, without digests. */
  async writeForGood(tokens: readonly StoredToken[]): Promise<void> {
    const text = formatTokenFile(tokens.map(({ kind, secret }) => ({ kind, secret })))
    await this.#deps.disk.writeFile(TOKEN_FILE, Buffer.from(text))
    this.#saved = NO_TOKENS
  }

  /**
   * Makes the file match the setting. It retries instead of rejecting, since a full or read-only disk must not fail a
   * request or a reload that has taken effect. A file without digests stays as it is until there is a token to keep.
   * @param current returns the setting and the tokens, for each attempt
   */
  async sync(current: () => [persistence: boolean | undefined, StoredToken[]], isRetry = false): Promise<void> {
    const { disk, host } = this.#deps
    const [persistence, tokens] = current()
    const text = formatTokenFile(persistence === undefined ? tokens : [])
    this.#cancelRetry?.()
    if (text === this.#saved) return
    this.#saved = text
    try {
      if (persistence) await this.writeForGood(tokens)
      else await (text === NO_TOKENS ? disk.removeFile(TOKEN_FILE) : disk.writeFile(TOKEN_FILE, Buffer.from(text)))
      if (isRetry) host.log.info('saved the tokens that were set over HTTP')
    } catch (error) {
      this.#saved = undefined
      const message = 'failed to save the tokens that were set over HTTP, will retry; a stop meanwhile loses the change'
      if (!isRetry) host.log.error(message, { error: messageOf(error) })
      this.#cancelRetry?.()
      if (!this.#isStopped)
        this.#cancelRetry = host.wake(host.now() + SAVE_RETRY_MS, () => void this.sync(current, true))
    }
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelRetry?.()
  }
}

function formatTokenFile(tokens: readonly StoredToken[]): string {
  const digests = tokens.flatMap(({ kind, replaces }) => (replaces === undefined ? [] : [[kind, replaces]]))
  return JSON.stringify({
    ...Object.fromEntries(tokens.map(({ kind, secret }) => [kind, secret])),
    ...(digests.length > 0 && { proconsul_replaces: Object.fromEntries(digests) }),
  })
}

/** @throws Error if it is no JSON object. The message does not quote the file. */
function parseTokenFile(text: string): StoredToken[] {
  const all = attempt((): unknown => JSON.parse(text))
  if (typeof all !== 'object' || all === null) throw new Error(`${TOKEN_FILE} is not a JSON object`)
  const fields = all as Record<string, unknown> & { proconsul_replaces?: Record<string, unknown> | null }
  const secrets: Record<string, unknown> = { agent_recovery: fields[LEGACY_RECOVERY_KEY], ...fields }
  return TOKEN_KINDS.flatMap((kind) => {
    const [secret, digest] = [secrets[kind], fields.proconsul_replaces?.[kind]]
    if (typeof secret !== 'string' || secret === '') return []
    return { kind, secret, replaces: typeof digest === 'string' ? digest : undefined }
  })
}
