/** What an operator's own files in a configuration directory set, and what an agent would read with ours among them. */
import { existsSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { type ConfigSources, loadConfig } from '../../agent/config/build.ts'
import { RENAMED } from '../../agent/config/input/deprecated-names.ts'
import { type ConfigDisk, readSources } from '../../agent/config/input/files.ts'
import { type Setting, type Settings, settingAt } from '../../agent/config/input/settings.ts'
import { type Gathered, gatherSettings } from '../../agent/config/input/sources.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import type { Host } from '../../host/host.ts'

export const CONSUL_FILE = 'cluster.hcl'
/** The name of that file where it has to take precedence over existing files. */
export const OVERRIDING_FILE = 'zz-cluster.hcl'
export const OWN_KEYS_FILE = 'cluster-proconsul.hcl'
export const OUR_FILES = [CONSUL_FILE, OVERRIDING_FILE, OWN_KEYS_FILE]

/** Texts that are read as if they were on disk, by their paths within the directory. */
export type PlannedFiles = Record<string, string>

export class ConfigDirectory {
  readonly path: string
  readonly #host: Host
  readonly #disk: ConfigDisk
  readonly #existing: Gathered

  /** @throws ConfigError if the files cannot be read */
  constructor(host: Host, path: string, disk: ConfigDisk) {
    this.path = path
    this.#disk = disk
    this.#host = host
    const sources = this.#sources({})
    this.#existing = gatherSettings(sources, sources.disk)
  }

  /** Whether a file has the key, in any spelling and with any value. */
  mentions(key: string): boolean {
    return this.#existing.keys.includes(key)
  }

  /** Empty texts and lists do not count, since templates leave them behind. */
  isSet(key: string): boolean {
    return this.mentions(key) && String(this.get(key)) !== ''
  }

  /** @returns the default if no file has the key */
  get(key: string): Setting | undefined {
    return settingAt(this.#existing.settings, key)
  }

  /** "FILE sets KEY", for the file that decides the key, and in that file's spelling. */
  origin(key: string): string {
    const { sources } = readSources([this.path], '', this.#sources({}).disk)
    for (const { name } of sources.reverse()) {
      const { given } = gatherSettings({ args: [`-config-file=${name}`] }, this.#disk)
      const spelling = given.includes(key) ? key : given.find((each) => RENAMED.get(each) === key)
      if (spelling !== undefined) return `${name} sets ${spelling}`
    }
    return `a file in ${this.path} sets ${key}`
  }

  /** Like `origin`, with the value. Not for secrets. */
  quote(key: string): string {
    return `${this.origin(key)} to ${JSON.stringify(this.get(key))}`
  }

  settingsWith(files: PlannedFiles): Settings {
    const sources = this.#sources(files)
    return gatherSettings(sources, sources.disk).settings
  }

  /** @throws ConfigError if an agent would not start */
  loadWith(files: PlannedFiles): RuntimeConfig {
    return loadConfig(this.#sources(files)).config
  }

  #sources(files: PlannedFiles) {
    const planned = new Map(Object.entries(files).map(([name, text]) => [join(this.path, name), text]))
    const isPlanned = (path: string) => planned.has(resolve(path))
    const isThis = (path: string) => resolve(path) === this.path
    const disk: ConfigDisk = {
      kind: (path) => (isPlanned(path) ? 'file' : isThis(path) ? 'folder' : this.#disk.kind(path)),
      resolve: (path) => (isPlanned(path) ? path : this.#disk.resolve(path)),
      read: (path) => planned.get(resolve(path)) ?? this.#disk.read(path),
      list: (path) => {
        if (!isThis(path)) return this.#disk.list(path)
        const present = existsSync(path) ? this.#disk.list(path) : []
        const added = [...planned.keys()].filter((each) => isThis(dirname(each))).map((each) => basename(each))
        return [...present.filter((name) => !OUR_FILES.includes(name)), ...added]
      },
    }
    return {
      args: [`-config-dir=${this.path}`],
      hostname: this.#host.hostname(),
      interfaces: this.#host.interfaces(),
      disk,
    } satisfies ConfigSources
  }
}
