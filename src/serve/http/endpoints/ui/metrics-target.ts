/** Where a request to the metrics proxy leads. Pure; who may ask, and how it is passed on, is in metrics.ts. */
import { escapePath } from '../../framework/params.ts'

/** What browsers may ask by way of this agent; a reload may change it. */
export interface MetricsDoor {
  /** "" for nothing. */
  baseUrl: string
  headers: readonly (readonly [name: string, value: string])[]
  /** All, where none is listed. */
  paths: readonly string[]
}

export interface Target {
  url: string
  /** Of the whole URL, decoded. */
  path: string
  isAllowed: boolean
}

/**
 * @param below what was asked for, decoded
 * @returns undefined where that leads out of what is below the base URL
 */
export function targetOf({ baseUrl, paths }: MetricsDoor, below: string): Target | undefined {
  const parts: string[] = []
  for (const part of below.split('/')) {
    if (part === '' || part === '.') continue
    if (part !== '..') parts.push(part)
    else if (parts.pop() === undefined) return undefined
  }
  const own = parts.length === 0 ? '' : `/${parts.join('/')}`
  const [, place = '', folder = ''] = /^([^/]*\/\/[^/?#]*)([^?#]*)/.exec(baseUrl) ?? []
  const within = folder.replace(/\/+$/, '')
  const path = `${within}${own}` || '/'
  // Paths are listed whole, as Consul compares them, or as they stand behind the base URL, as its manual has them.
  const isAllowed = paths.length === 0 || paths.includes(path) || paths.includes(own)
  return { url: `${place}${within}${escapePath(own) || (within === '' ? '/' : '')}`, path, isAllowed }
}
