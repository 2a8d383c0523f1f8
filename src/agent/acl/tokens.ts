/**
 * The agent's own tokens, by kind. They come from the configuration or are set at runtime, which takes precedence. With
 * token persistence, runtime tokens are saved in the data directory, in Consul's format.
 */
import type { CarryOver } from '../../base/carry-over.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Disk } from '../../host/host.ts'
import { type AclConfig, TOKEN_KINDS, type TokenKind } from '../config/blocks/acl.ts'

const FILE = 'acl-tokens.json'
/** The key of the recovery token in files written by Consul before 1.11. */
const LEGACY_RECOVERY_KEY = 'agent_master'

export interface AgentTokens {
  /** "" if the token is not set. */
  get(kind: TokenKind): string
  /** The token for the agent's internal operations. */
  forAgent(): string
  /** @throws Error if the token cannot be persisted; it still applies until the agent exits */
  set(kind: TokenKind, secret: string): Promise<void>
  /** Sets the token that applies while none is configured or set. */
  setFallback(kind: TokenKind, secret: string): void
  /** Applies a reloaded configuration. Tokens set at runtime survive only if they are persisted. */
  configure(acl: AclConfig): Promise<void>
  /** Like `configure`, for the settings from auto-config. The tokens of the previous program survive too. */
  completeConfig(acl: AclConfig): Promise<void>
  /** Subscribes to token changes. */
  onChange(run: (kind: TokenKind) => void): void
}

/** A token that was set at runtime, on its way through a restart in place. */
interface CarriedToken {
  kind: TokenKind
  secret: string
  /** The token in the configuration. If that changes, it applies again. */
  configured: string
}

export async function openTokens(
  acl: AclConfig,
  disk: Pick<Disk, 'readFile' | 'writeFile'>,
  log: Log,
  carryOver?: CarryOver,
): Promise<AgentTokens> {
  let configured = acl
  const listeners: ((kind: TokenKind) => void)[] = []
  let carried = carryOver?.keep('agent-tokens', (): CarriedToken[] =>
    Array.from(overrides, ([kind, secret]) => ({ kind, secret, configured: configured.tokens[kind] })),
  )
  let overrides: Map<TokenKind, string> = await loadOverrides(acl)
  const fallbacks = new Map<TokenKind, string>()
  const get = (kind: TokenKind) => (overrides.get(kind) ?? configured.tokens[kind]) || (fallbacks.get(kind) ?? '')

  async function loadOverrides({ tokenPersistence, tokens }: AclConfig): Promise<Map<TokenKind, string>> {
    const found = new Map<TokenKind, string>(tokenPersistence ? await readPersisted(disk, log) : [])
    for (const kind of found.keys()) {
      if (tokens[kind] === '') continue
      log.warn(`"${kind}" token present in both the configuration and persisted token store, using the persisted token`)
    }
    for (const token of carried ?? []) if (tokens[token.kind] === token.configured) found.set(token.kind, token.secret)
    for (const secret of found.values()) log.secrets.hide(secret)
    return found
  }

  async function configure(fresh: AclConfig): Promise<void> {
    const found = await loadOverrides(fresh)
    update(() => {
      configured = fresh
      overrides = found
    })
  }

  /** Runs the update and notifies the listeners of each token that it changed. */
  function update(run: () => void): void {
    const before = TOKEN_KINDS.map(get)
    run()
    TOKEN_KINDS.forEach((kind, i) => {
      if (get(kind) !== before[i]) for (const listener of listeners) listener(kind)
    })
  }

  return {
    get,
    forAgent: () => get('agent') || get('default'),
    async set(kind, secret) {
      log.secrets.hide(secret)
      carried = carried?.filter((token) => token.kind !== kind)
      update(() => overrides.set(kind, secret))
      if (!configured.tokenPersistence) return
      const all = Object.fromEntries([...overrides].filter(([, value]) => value !== ''))
      await disk.writeFile(FILE, Buffer.from(JSON.stringify(all)))
    },
    setFallback(kind, secret) {
      log.secrets.hide(secret)
      update(() => fallbacks.set(kind, secret))
    },
    configure(reloaded) {
      carried = undefined
      return configure(reloaded)
    },
    completeConfig: configure,
    onChange: (run) => listeners.push(run),
  }
}

async function readPersisted(disk: Pick<Disk, 'readFile'>, log: Log): Promise<[TokenKind, string][]> {
  const bytes = await disk.readFile(FILE)
  if (bytes === undefined) return []
  try {
    const all = JSON.parse(Buffer.from(bytes).toString()) as Record<string, unknown>
    const persisted: Record<string, unknown> = { agent_recovery: all[LEGACY_RECOVERY_KEY], ...all }
    return TOKEN_KINDS.flatMap((kind) => {
      const secret: unknown = persisted[kind]
      return typeof secret === 'string' && secret !== '' ? [[kind, secret] as [TokenKind, string]] : []
    })
  } catch (error) {
    log.warn('unable to load persisted tokens', { error: messageOf(error) })
    return []
  }
}
