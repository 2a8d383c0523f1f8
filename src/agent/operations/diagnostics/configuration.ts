/** Compares an agent's configuration files with the settings that it runs with. It reports keys, and never values. */
import { isDeepStrictEqual } from 'node:util'
import { messageOf } from '../../../base/message-of.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import type { ConfigurationReport } from '../../../model/cluster/diagnostics.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import { TOKEN_KINDS } from '../../config/blocks/acl.ts'
import { withoutLikelySecrets } from '../../config/input/secrets.ts'
import { type Settings, settingAt } from '../../config/input/settings.ts'
import { KEYS } from '../../config/keys.ts'
import type { ConfigFiles } from '../../config/reload.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { PROBE_MS } from './probes.ts'

const WARNINGS_MAX = 50
const TEXT_CHARS_MAX = 600
const NO_DIFFERENCE: ConfigurationReport = {
  Error: '',
  NeedsReload: [],
  NeedsRestart: [],
  Overridden: [],
  Warnings: [],
}

export interface ConfigurationDeps {
  config: RuntimeConfig
  host: Pick<Host, 'now' | 'wake' | 'log'>
  tokens: Pick<AgentTokens, 'get'>
  configFiles?: ConfigFiles | undefined
}

/** Concurrent calls share one reading of the files. */
export function configurationComparer(deps: ConfigurationDeps) {
  const { config, host, configFiles } = deps
  const shown = (text: string) => withoutLikelySecrets(host.log.secrets.redact(text)).slice(0, TEXT_CHARS_MAX)
  let running: Promise<ConfigurationReport> | undefined
  return async (viewer: Authorizer): Promise<ConfigurationReport | undefined> => {
    if (configFiles === undefined) return undefined
    running ??= compare(deps, configFiles).finally(() => {
      running = undefined
    })
    const comparing = running
    // A busy agent's files are not known to be at fault.
    if (!(await settledWithin(host, PROBE_MS, comparing))) return undefined
    try {
      const report = await comparing
      return { ...report, Warnings: report.Warnings.slice(0, WARNINGS_MAX).map(shown) }
    } catch (error) {
      // The error may quote a file, so it is only for those to whom a reload would return it.
      const mayReload = viewer.allowed('agent', 'write', config.nodeName)
      return { ...NO_DIFFERENCE, Error: mayReload ? shown(messageOf(error)) : 'only agent:write may see the reason' }
    }
  }
}

async function compare(
  { config: started, tokens }: ConfigurationDeps,
  files: ConfigFiles,
): Promise<ConfigurationReport> {
  const given = files.given()
  const { config: written, warnings } = await files.read(given)
  const { applied } = files
  const changed = [...KEYS.values()].filter(({ name, reload, inactive }) => {
    // What auto_config supplies changes without a reload.
    if (inactive !== undefined || settingAt((given ?? {}) as Settings, name) !== undefined) return false
    const inEffect = reload === undefined ? started : applied
    return !isDeepStrictEqual(settingAt(written.settings, name), settingAt(inEffect.settings, name))
  })
  const overridden = TOKEN_KINDS.filter((kind) => !['', tokens.get(kind)].includes(applied.acl.tokens[kind]))
  return {
    Error: '',
    NeedsReload: changed.flatMap(({ name, reload }) => (reload === undefined ? [] : name)),
    NeedsRestart: changed.flatMap(({ name, reload }) => (reload === undefined ? name : [])),
    Overridden: overridden.map((kind) => `acl.tokens.${kind}`),
    Warnings: warnings,
  }
}
