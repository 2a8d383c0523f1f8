/** Loads the configuration of `consul agent` from its arguments, its environment and this machine. */
import { hostname } from 'node:os'
import { type LoadedConfig, loadConfig } from '../../agent/config/build.ts'
import type { ConfigDisk } from '../../agent/config/input/files.ts'
import { interfaces } from '../../host/net/interfaces.ts'
import type { Io } from '../command.ts'

/** @param given settings from the servers (auto_config) */
export function loadAgentConfig(
  { env }: Pick<Io, 'env'>,
  args: string[],
  given?: Record<string, unknown>,
  disk?: ConfigDisk,
): LoadedConfig {
  const introToken = env.CONSUL_INTRO_TOKEN
  // Consul ignores this variable, so one unit and one configuration serve both programs (tools/take-over).
  const dataDir = env.PROCONSUL_DATA_DIR
  return loadConfig({
    args,
    hostname: hostname(),
    interfaces: interfaces(),
    ...(introToken !== undefined && { introToken }),
    ...(dataDir && { settings: { data_dir: dataDir } }),
    ...(given && { given }),
    ...(disk && { disk }),
  })
}
