/**
 * @module proconsul/testing
 * A disposable agent for tests: it runs in dev mode on free ports, and leaves nothing behind when stopped.
 *
 * ```ts
 * const agent = await startTestAgent()
 * after(() => agent.stop())
 * process.env.CONSUL_HTTP_ADDR = agent.http
 * ```
 */
import { type Agent, type AgentOptions, startAgent } from './index.ts'

const FREE_PORTS = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0 }
const DATA_DIR_FLAG = /^--?data-dir(?:=|$)/

export type { Agent, AgentOptions } from './index.ts'

/** Resolves once the agent is the leader and serves requests, so that a test's first request succeeds. */
export async function startTestAgent(options: AgentOptions = {}): Promise<Agent> {
  const { ports, ...settings } = { ports: {}, ...options.config }
  // A test must not open the data directory of the configuration files that it borrows.
  const hasOwnDataDir = options.config?.data_dir !== undefined || options.args?.some((arg) => DATA_DIR_FLAG.test(arg))
  const agent = await startAgent({
    ...options,
    dev: options.dev ?? !hasOwnDataDir,
    config: { ...settings, ports: { ...FREE_PORTS, ...(ports as object) } },
  })
  await agent.ready.catch(async (error: unknown) => {
    // The caller gets no agent to stop, and a running one would keep the test process alive.
    await agent.stop()
    throw error
  })
  return agent
}
