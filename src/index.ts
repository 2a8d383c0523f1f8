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
  /** Dev mode: a single server with all state in memory. The default unless `config.data_dir` is set. */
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
  const { config: settings = {}, args = [], log: sink = () => {} } = options
  const dev = options.dev ?? settings.data_dir === undefined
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
  const agent = await startAgentOn(config, host, {
    reread: (given) => loadConfig({ ...sources, ...(given && { given }) }).config,
    inspect: async (given) => loadConfig({ ...sources, ...(given && { given }) }),
    reloaded(fresh) {
      level = fresh.logLevel
    },
  })
  return agent as Agent
}
