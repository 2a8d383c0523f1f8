/**
 * Merges all configuration sources, from lowest to highest precedence: defaults, -dev defaults, auto-config, list
 * flags, files in order, the other flags, and an embedder's settings. Source: agent/config/builder.go (newBuilder,
 * build).
 */

import { pushAll } from '../../../base/data/lists.ts'
import { parseGoFlags } from '../../../base/go/flags.ts'
import { ConfigError } from '../error.ts'
import { supportWarnings } from '../support.ts'
import { type Decoded, decodeSettings, mergeSettings } from './decode.ts'
import { DEFAULTS, DEV_DEFAULTS } from './defaults.ts'
import { withCurrentNames } from './deprecated-names.ts'
import {
  type ConfigDisk,
  type ConfigFormat,
  duplicateKeyWarning,
  encodingWarning,
  parseSource,
  readSources,
} from './files.ts'
import { AGENT_FLAGS } from './flags.ts'
import { withPositions } from './positions.ts'
import { type Setting, type Settings, settingAt, settingOf } from './settings.ts'

export interface Gathered {
  /** The merged settings, with deprecated keys renamed. */
  settings: Settings
  dev: boolean
  warnings: string[]
  /** The keys as written, including deprecated names. */
  given: readonly string[]
  /** The keys that flags and files set, by their current names. */
  keys: readonly string[]
  /** The configuration files and directories given. */
  paths: readonly string[]
  format: ConfigFormat
}

/** See `ConfigSources` in build.ts. */
interface Sources {
  args: readonly string[]
  settings?: unknown
  defaults?: Record<string, unknown>
  given?: unknown
  introToken?: string
}

/** @throws ConfigError */
export function gatherSettings(sources: Sources, disk: ConfigDisk): Gathered {
  const { args, settings: own, defaults, given: from, introToken } = sources
  const { values, rest, errors, help } = parseGoFlags(AGENT_FLAGS, args)
  if (help) throw new ConfigError('help requested', 'help')
  if (errors[0] !== undefined) throw new ConfigError(errors[0], 'flags')
  if (rest.length > 0) throw new ConfigError(`Unexpected extra arguments: [${rest.join(' ')}]`)
  const format = values['config-format'] ?? ''
  if (!isFormat(format)) throw new ConfigError("config: -config-format must be either 'hcl' or 'json'")

  const warnings: string[] = []
  let lists: Settings = {}
  let plain: Settings = {}
  const given: string[] = []
  const keys: string[] = []
  for (const flag of AGENT_FLAGS) {
    const value = values[flag.name as keyof typeof values] as Setting | undefined
    if (flag.key === null || value === undefined) continue
    keys.push(flag.key)
    if ('replacedBy' in flag)
      warnings.push(`The flag '-${flag.name}' is deprecated. Use the '-${flag.replacedBy}' flag instead.`)
    // Top-level list flags are merged before the files. List flags for nested keys are merged after them, with the
    // other flags, as in Consul.
    if (Array.isArray(value) && !flag.key.includes('.')) lists = mergeSettings(lists, settingOf(flag.key, value))
    else plain = mergeSettings(plain, settingOf(flag.key, value))
  }

  const dev = values.dev ?? false
  const paths = values['config-file'] ?? []
  const read = readSources(paths, format, disk)
  pushAll(warnings, read.warnings)
  let settings: Settings = dev ? mergeSettings(DEFAULTS, DEV_DEFAULTS) : DEFAULTS
  if (defaults !== undefined) settings = mergeSettings(settings, decodeAt('defaults', defaults, '').settings)
  if (from !== undefined) settings = mergeSettings(settings, decodeAt('auto-config.json', from, '').settings)
  settings = mergeSettings(settings, lists)
  const overlay = (name: string, raw: unknown, text = '') => {
    const decoded = decodeAt(name, raw, text)
    const current = withCurrentNames(decoded)
    pushAll(given, decoded.setKeys)
    pushAll(keys, current.setKeys)
    pushAll(warnings, current.warnings)
    settings = mergeSettings(settings, current.settings)
  }
  for (const source of read.sources) {
    overlay(source.name, parseSource(source), source.text)
    for (const warning of [encodingWarning(source), duplicateKeyWarning(source)]) {
      if (warning !== undefined) warnings.push(warning)
    }
  }
  settings = mergeSettings(settings, plain)
  for (const [i, text] of (values.hcl ?? []).entries()) {
    const name = `flags-${i}.hcl`
    overlay(name, parseSource({ name, format: 'hcl', text }), text)
  }
  settings = disableNonPositivePorts(settings)
  if (own !== undefined) overlay('settings', own)
  if (introToken) {
    if (settingAt(settings, 'auto_config.intro_token')) {
      warnings.push(
        'Both auto_config.intro_token and the CONSUL_INTRO_TOKEN environment variable are set. Using the value from the environment variable',
      )
    }
    settings = mergeSettings(settings, settingOf('auto_config.intro_token', introToken))
  }
  pushAll(warnings, supportWarnings(keys, settings))
  return { settings, dev, warnings, given, keys, paths, format }
}

/** @throws ConfigError with the source position of each error, where it can be found */
function decodeAt(name: string, raw: unknown, text: string): Decoded {
  try {
    return decodeSettings(name, raw)
  } catch (error) {
    throw error instanceof ConfigError ? new ConfigError(withPositions(error.message, text), error.code) : error
  }
}

function isFormat(text: string): text is ConfigFormat {
  return text === '' || text === 'json' || text === 'hcl'
}

/** In flags and files, a port of 0 or less disables the listener. */
function disableNonPositivePorts(settings: Settings): Settings {
  const ports = Object.entries((settings.ports ?? {}) as Settings)
  return { ...settings, ports: Object.fromEntries(ports.map(([name, port]) => [name, Number(port) <= 0 ? -1 : port])) }
}
