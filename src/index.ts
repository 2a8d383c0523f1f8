/**
 * @module proconsul
 * Runs any number of Consul agents inside a Node program. Each has its own state; there is no global state.
 *
 * ```ts
 * import { startAgent } from 'proconsul'
 * const agent = await startAgent({ dev: true })
 * await fetch(`${agent.http}/v1/kv/greeting`, { method: 'PUT', body: 'hello' })
 * await agent.stop()
 * ```
 */
import { startAgentOn } from './agent/agent.ts'
import { type ConfigSources, loadConfig } from './agent/config/build.ts'
import { ConfigError } from './agent/config/error.ts'
import { nodeConfigDisk } from './agent/config/input/files.ts'
import { settingAt } from './agent/config/input/settings.ts'
import { gatherSettings } from './agent/config/input/sources.ts'
import type { RuntimeConfig } from './agent/config/runtime.ts'
import { type Level, makeLog, type Sink } from './base/logging/log.ts'
import type { Agent } from './embedded.ts'
import { nodeHost } from './host/node.ts'

export { ConfigError } from './agent/config/error.ts'
export { CONSUL_API_VERSION, PROCONSUL_VERSION } from './agent/config/version.ts'
export type { LogRecord, Sink } from './base/logging/log.ts'
export type { Agent, Caller, Methods, Reply } from './embedded.ts'
export { ConsulError } from './model/errors.ts'
export type { Args, Method } from './model/rpc.ts'

export interface AgentOptions {
  /** Dev mode: a single server with all state in memory. The default unless a data directory is configured. */
  dev?: boolean
  /**
   * Settings as in Consul's configuration files: `{ node_name: 'a', ports: { http: 0 } }`. Port 0 picks a free port.
   * The gRPC ports are disabled unless they are set.
   */
  config?: Record<string, unknown>
  /** Command-line flags of `consul agent`. */
  args?: string[]
  /** Receives the log records. By default nothing is printed. */
  log?: Sink
}

/**
 * Starts an agent in this process. Resolves when its listeners are open; await `agent.ready` for a leader.
 * @throws ConfigError if the configuration is invalid, or an error naming the address if a port is in use
 */
export async function startAgent(options: AgentOptions = {}): Promise<Agent> {
  const { dev: isDev, config: settings = {}, args = [], log: sink = () => {}, ...others } = options
  const [unknown] = Object.keys(others)
  if (unknown !== undefined)
    throw new ConfigError(`unknown option "${unknown}": the options are config, args, dev and log`)
  const dev = isDev ?? !hasDataDir({ args, settings })
  let level: Level = 'info'
  const log = makeLog('agent', sink, () => level)
  const host = nodeHost(log)
  const sources: ConfigSources = {
    args: dev ? ['-dev', ...args] : args,
    settings,
    defaults: { ports: { grpc: -1, grpc_tls: -1 } },
    hostname: host.hostname(),
    interfaces: host.interfaces(),
  }
  const { config, warnings } = loadConfig(sources)
  level = config.logLevel
  for (const warning of warnings) log.warn(warning)
  for (const name of commandOnlySettings(config))
    process.emitWarning(`startAgent ignores ${name}, which only "consul agent" acts on`, 'ProconsulWarning')
  const agent = await startAgentOn(config, host, {
    reread: (given) => loadConfig({ ...sources, ...(given && { given }) }).config,
    inspect: async (given) => loadConfig({ ...sources, ...(given && { given }) }),
    reloaded(fresh) {
      level = fresh.logLevel
    },
  })
  return agent as Agent
}

/** In the settings, a flag or a file. An empty one counts, so that an unset variable is an error. */
function hasDataDir(sources: Pick<ConfigSources, 'args' | 'settings'>): boolean {
  return gatherSettings(sources, nodeConfigDisk).keys.includes('data_dir')
}

/** These belong to the process around an agent. A program may share its files with `consul agent`, so they are valid. */
function commandOnlySettings({ settings, watches }: RuntimeConfig): string[] {
  const names = ['auto_reload_config', 'enable_syslog', 'log_file', 'pid_file']
  return [...names.filter((name) => settingAt(settings, name)), ...(watches.length > 0 ? ['watches'] : [])]
}
