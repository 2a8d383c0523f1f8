/**
 * The agent's own tokens, by kind. They come from the configuration or are set at runtime, which takes precedence.
 * `acl.enable_token_persistence` decides for how long: if it is unset, until the configured token changes; if true, for
 * good; if false, until the next reload or stop.
 */
import type { CarryOver } from '../../base/carry-over.ts'
import { type AclConfig, TOKEN_KINDS, type TokenKind } from '../config/blocks/acl.ts'
import { digestOf, type StoredToken, TokenFile, type TokenFileDeps } from './token-file.ts'

export interface AgentTokens {
  /** "" if the token is not set. */
  get(kind: TokenKind): string
  /** The token for the agent's internal operations. */
  forAgent(): string
  /**
   * An empty secret lasts only until the next reload or stop, and so leads back to the configured token.
   * @throws Error if persistence is explicitly enabled, and fails; the token still applies until the agent exits
   */
  set(kind: TokenKind, secret: string): Promise<void>
  /** Sets the token that applies while none is configured or set. */
  setFallback(kind: TokenKind, secret: string): void
  /** Applies a reloaded configuration. */
  configure(acl: AclConfig): Promise<void>
  /** Like `configure`, for the settings from auto-config. The tokens of the previous program survive too. */
  completeConfig(acl: AclConfig): Promise<void>
  /** Subscribes to token changes. */
  onChange(run: (kind: TokenKind) => void): void
}

export interface TokensDeps extends TokenFileDeps {
  carryOver?: CarryOver | undefined
  /** Whether `completeConfig` follows. Until then, it is not known which configured tokens have changed. */
  isIncomplete?: boolean
}

/** A token that was set at runtime, on its way through a restart in place. */
interface CarriedToken {
  kind: TokenKind
  secret: string
  /** The token in the configuration. If that changes, it applies again. */
  configured: string
}

export async function openTokens(acl: AclConfig, deps: TokensDeps): Promise<AgentTokens & { stop(): void }> {
  const { carryOver } = deps
  const { log } = deps.host
  const file = new TokenFile(deps)
  let configured = acl
  let overrides = new Map<TokenKind, string>()
  const fallbacks = new Map<TokenKind, string>()
  const listeners: ((kind: TokenKind) => void)[] = []
  const get = (kind: TokenKind) => (overrides.get(kind) ?? configured.tokens[kind]) || (fallbacks.get(kind) ?? '')
  let carried = carryOver?.keep('agent-tokens', (): CarriedToken[] =>
    Array.from(overrides, ([kind, secret]) => ({ kind, secret, configured: configured.tokens[kind] })),
  )
  /** The file's tokens, until the configuration is complete. After that, memory has them. */
  let unclaimed: StoredToken[] | undefined

  /** The tokens that were set at runtime and are not empty. */
  const inMemory = (): StoredToken[] =>
    TOKEN_KINDS.flatMap((kind) => {
      const secret = overrides.get(kind)
      return secret ? { kind, secret, replaces: digestOf(configured.tokens[kind]) } : []
    })

  const save = () => file.sync(() => [configured.tokenPersistence, inMemory()])

  function stillValid(candidates: StoredToken[], { tokens }: AclConfig): StoredToken[] {
    return candidates.filter(({ kind, replaces }) => {
      if (replaces === digestOf(tokens[kind])) return true
      if (replaces !== undefined && unclaimed === undefined)
        log.info(`"${kind}" token changed in the configuration, dropping the one that was set over HTTP`)
      return false
    })
  }

  async function apply(fresh: AclConfig, isComplete: boolean, stored = unclaimed): Promise<void> {
    const { tokenPersistence, tokens } = fresh
    unclaimed = isComplete ? undefined : stored
    const kept = tokenPersistence
      ? await file.read(true)
      : stillValid(tokenPersistence === false ? [] : (stored ?? inMemory()), fresh)
    const found = new Map(kept.map(({ kind, secret }) => [kind, secret]))
    for (const [kind, secret] of found) {
      if (tokens[kind] === '' || tokens[kind] === secret) continue
      log.warn(`"${kind}" token present in both the configuration and persisted token store, using the persisted token`)
    }
    for (const token of carried ?? []) if (tokens[token.kind] === token.configured) found.set(token.kind, token.secret)
    for (const secret of found.values()) log.secrets.hide(secret)
    update(() => {
      configured = fresh
      overrides = found
    })
    if (isComplete) await save()
  }

  /** Runs the update and notifies the listeners of each token that it changed. */
  function update(run: () => void): void {
    const before = TOKEN_KINDS.map(get)
    run()
    TOKEN_KINDS.forEach((kind, i) => {
      if (get(kind) !== before[i]) for (const listener of listeners) listener(kind)
    })
  }

  await apply(acl, !deps.isIncomplete, acl.tokenPersistence ? [] : await file.read(false))
  return {
    get,
    forAgent: () => get('agent') || get('default'),
    set(kind, secret) {
      log.secrets.hide(secret)
      carried = carried?.filter((token) => token.kind !== kind)
      update(() => overrides.set(kind, secret))
      return configured.tokenPersistence ? file.writeForGood(inMemory()) : save()
    },
    setFallback(kind, secret) {
      log.secrets.hide(secret)
      update(() => fallbacks.set(kind, secret))
    },
    configure(reloaded) {
      carried = undefined
      return apply(reloaded, true)
    },
    completeConfig: (complete) => apply(complete, true),
    onChange: (run) => listeners.push(run),
    stop: () => file.stop(),
  }
}
