/** Reads an agent's configuration. It runs as the agent's user, who may change those files. */
import { resolve } from 'node:path'
import { loadConfig } from '../../agent/config/build.ts'
import { nodeConfigDisk } from '../../agent/config/input/files.ts'
import { gatherSettings } from '../../agent/config/input/sources.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { attempt } from '../../base/attempt.ts'
import type { Host } from '../../host/host.ts'
import { type CheckedSettings, checkSettings } from '../migrate/rollback/settings.ts'

export interface Invocation {
  args: string[]
  workingDirectory: string
}

export interface ConfigRequest extends Invocation {
  hostname: string
  interfaces: ReturnType<Host['interfaces']>
  introToken?: string
}

/** @throws ConfigError */
export function loadAgentConfig({ workingDirectory, ...sources }: ConfigRequest): RuntimeConfig {
  attempt(() => process.chdir(workingDirectory))
  return loadConfig(sources).config
}

/** Reads the files without validating them, so it works for a configuration that only Consul accepts. */
export function configuredPaths({ args, workingDirectory }: Invocation): {
  dataDir?: string
  configPaths: string[]
  format: string
} {
  attempt(() => process.chdir(workingDirectory))
  const found = attempt(() => gatherSettings({ args }, nodeConfigDisk))
  const dataDir = found?.settings.data_dir
  return {
    configPaths: (found?.paths ?? []).map((path) => resolve(workingDirectory, path)),
    format: found?.format ?? '',
    ...(typeof dataDir === 'string' && dataDir !== '' && { dataDir: resolve(workingDirectory, dataDir) }),
  }
}

export function rejectedSettings({ args, workingDirectory }: Invocation): CheckedSettings {
  attempt(() => process.chdir(workingDirectory))
  return checkSettings(args)
}
