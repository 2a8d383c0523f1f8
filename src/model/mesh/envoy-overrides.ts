/**
 * Settings with which a service's owner could run code in a proxy or replace its configuration, and so reach the
 * proxy's host, its private key and its intentions.
 */

import { deepEqual } from '../../base/data/deep-equal.ts'
import type { ConnectProxyConfig } from '../catalog/catalog.ts'
import type { ConfigEntry } from '../config-entries/config-entry.ts'

export interface Override {
  /** Path of the setting, for the error message. */
  path: string
  /** The extension's name, or the key in lower case without underscores. */
  name: string
  value: unknown
}

const CODE_EXTENSIONS = ['builtin/lua', 'builtin/wasm']
/**
 * Matches the escape-hatch keys that hold raw Envoy JSON, such as `envoy_cluster_json`. Consul matches keys by Unicode
 * case folding, and in upstreams also accepts the form `EnvoyClusterJSON`.
 */
const RAW_KEY = /^envoy.*json/isu
const ENVOY_KEY = /^envoy_/iu
/** Other `envoy_` values are pasted into the bootstrap JSON unescaped, where these characters would end the string. */
const ESCAPES_STRING = /["\\]/

export function unapproved(overrides: readonly Override[], approved: readonly Override[]): Override[] {
  const known = Map.groupBy(approved, ({ name }) => name)
  return overrides.filter(({ name, value }) => !known.get(name)?.some((each) => deepEqual(each.value, value)))
}

export function proxyOverrides(proxy: ConnectProxyConfig | undefined): Override[] {
  if (proxy === undefined) return []
  const upstreams = (proxy.Upstreams ?? []).flatMap(({ Config }, i) => rawKeys(`Proxy.Upstreams[${i}].Config`, Config))
  return [...codeExtensions('Proxy.', proxy.EnvoyExtensions), ...rawKeys('Proxy.Config', proxy.Config), ...upstreams]
}

export function entryOverrides(entry: ConfigEntry | undefined): Override[] {
  if (entry?.Kind === 'proxy-defaults') {
    return [...codeExtensions('', entry.EnvoyExtensions), ...rawKeys('Config', entry.Config)]
  }
  if (entry?.Kind !== 'service-defaults') return []
  const { Defaults, Overrides } = entry.UpstreamConfig ?? {}
  return [
    ...codeExtensions('', entry.EnvoyExtensions),
    ...rawKeys('UpstreamConfig.Defaults', Defaults),
    ...(Overrides ?? []).flatMap((each, i) => rawKeys(`UpstreamConfig.Overrides[${i}]`, each)),
  ]
}

function codeExtensions(
  prefix: string,
  extensions: readonly { Name: string; Arguments: unknown }[] | null | undefined,
): Override[] {
  return (extensions ?? [])
    .map(({ Name, Arguments }, i) => ({
      path: `${prefix}EnvoyExtensions[${i}]`,
      name: Name.toLowerCase(),
      value: Arguments,
    }))
    .filter(({ name }) => CODE_EXTENSIONS.includes(name))
}

function rawKeys(path: string, config: object | null | undefined): Override[] {
  const found: Override[] = []
  for (const key in config) {
    // Each of thousands of upstreams has a dozen other keys.
    if (key[0] !== 'e' && key[0] !== 'E') continue
    const value = (config as Record<string, unknown>)[key]
    if (value === '' || value === null || !(RAW_KEY.test(key) || (ENVOY_KEY.test(key) && escapes(value)))) continue
    found.push({ path: `${path}.${key}`, name: key.toLowerCase().replaceAll('_', ''), value })
  }
  return found
}

/**
 * Whether the value contains a character that would break out of a JSON string. Consul's decoding is weakly typed, so
 * bytes and one-string lists count as strings.
 */
function escapes(value: unknown): boolean {
  if (value instanceof Uint8Array) return escapes(new TextDecoder().decode(value))
  return Array.isArray(value) ? value.some(escapes) : typeof value === 'string' && ESCAPES_STRING.test(value)
}
