/** The only error type of configuration loading. Its messages are Consul's wherever Consul has one. */

/**
 * `help`: -h was passed. `flags`: the command line cannot be parsed (print the usage). `refused`: the configuration is
 * invalid.
 */
export type ConfigErrorCode = 'help' | 'flags' | 'refused'

export class ConfigError extends Error {
  override name = 'ConfigError'
  readonly code: ConfigErrorCode
  /** The refused key, if the command has a remedy for it. */
  readonly key: string | undefined
  constructor(message: string, code: ConfigErrorCode = 'refused', key?: string) {
    super(message)
    this.key = key
    this.code = code
  }
}
