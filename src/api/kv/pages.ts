/** Reads of large trees: pages, counts, and all entries in constant memory. */
import { textFromByteKey } from '../../base/text/text.ts'
import { NEXT_AFTER_HEADER } from '../../model/kv/page.ts'
import {
  type ApiResponse,
  bodyText,
  type Caller,
  decodeJson,
  escapePath,
  expectOk,
  type Parameters,
  queryMeta,
  type ReadOptions,
  type Reply,
} from '../transport/client.ts'
import { expectFeature } from '../transport/features.ts'
import { expectKeys, type PastOptions, pointText } from './history.ts'
import { decodePairChunks, decodePairs, type KVPair } from './pairs.ts'

export interface PageOptions extends ReadOptions {
  /** Maximum number of results. */
  pageSize: number
  /** The `nextAfter` of the previous page, or any key: the page has only keys that sort after it. */
  after?: string
}

export interface Page<T> extends Reply<T[]> {
  /** Pass it as `after` to read the next page. Undefined on the last page. */
  nextAfter: string | undefined
}

export interface ScanOptions extends Omit<ReadOptions, 'index' | 'waitMs'>, PastOptions {
  /**
   * Read in pages of this size, which bounds the agents' memory too. Each page shows the store at its own time. A
   * Proconsul extension, which cannot be combined with `at`.
   */
  pageSize?: number
}

export interface KVPages {
  /** A page of the entries with the prefix. A Proconsul extension. */
  page(prefix: string, options: PageOptions): Promise<Page<KVPair>>
  /** A page of what `keys` lists. A Proconsul extension. */
  keysPage(prefix: string, options: PageOptions & { separator?: string }): Promise<Page<string>>
  /** The number of results that `keys` would list. A Proconsul extension. */
  count(prefix: string, options?: ReadOptions & { separator?: string }): Promise<Reply<number>>
  /**
   * The entries that `list` returns, from one point in time, decoded as they arrive instead of being held in memory.
   */
  scan(prefix: string, options?: ScanOptions): AsyncIterable<KVPair>
}

export const kvPath = (key: string): string => `/v1/kv/${escapePath(key)}`

export function makeKVPages(caller: Caller): KVPages {
  async function readPage<T>(
    prefix: string,
    options: PageOptions,
    parameters: Parameters,
    decode: (response: ApiResponse) => T[],
  ): Promise<Page<T>> {
    const paging = { 'page-size': options.pageSize, after: options.after || undefined }
    const response = await caller.send('GET', kvPath(prefix), options, { ...parameters, ...paging })
    expectFeature(caller, response.status === 404 ? response : expectOk(response), 'kv-paging')
    const nextAfter = response.header(NEXT_AFTER_HEADER)
    return {
      value: response.status === 404 ? [] : decode(response),
      meta: queryMeta(response),
      nextAfter: nextAfter === null ? undefined : unescapeBytes(nextAfter),
    }
  }

  const page: KVPages['page'] = (prefix, options) =>
    readPage(prefix, options, { recurse: true }, (response) => decodePairs(bodyText(response)))

  async function* pages(prefix: string, options: PageOptions): AsyncGenerator<KVPair[]> {
    let after: string | undefined
    do {
      const found = await page(prefix, { ...options, after })
      yield found.value
      after = found.nextAfter
    } while (after !== undefined)
  }

  async function* oneResponse(prefix: string, options: ScanOptions): AsyncGenerator<KVPair[]> {
    const response = await caller.send(
      'GET',
      kvPath(prefix),
      options,
      { recurse: true, at: pointText(options.at) },
      undefined,
      true,
    )
    if (expectKeys(caller, response, options).status === 200)
      yield* decodePairChunks(response.chunks ?? [response.body])
  }

  return {
    page,
    keysPage(prefix, options) {
      const parameters = { keys: true, separator: options.separator || undefined }
      return readPage(prefix, options, parameters, (response) => decodeJson<string[]>(response))
    },
    async count(prefix, options) {
      const separator = options?.separator || undefined
      const parameters = { count: true, keys: separator !== undefined, separator }
      const response = await caller.send('GET', kvPath(prefix), options, parameters)
      // An agent that ignores the parameter looks for a single key, and requires one.
      const isIgnored =
        response.status === 404 || (response.status === 400 && bodyText(response) === 'Missing key name')
      expectFeature(caller, isIgnored ? response : expectOk(response), 'kv-paging')
      return { value: decodeJson<number>(response), meta: queryMeta(response) }
    },
    async *scan(prefix, options = {}) {
      const { pageSize } = options
      if (pageSize !== undefined && options.at !== undefined)
        throw new RangeError('a past state cannot be read in pages')
      const batches = pageSize === undefined ? oneResponse(prefix, options) : pages(prefix, { ...options, pageSize })
      for await (const batch of batches) for (const pair of batch) yield pair
    },
  }
}

/** Unlike `decodeURIComponent`, keeps bytes that are not valid UTF-8. */
function unescapeBytes(escaped: string): string {
  const byteOf = (_: string, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))
  return textFromByteKey(escaped.replace(/%([0-9A-F]{2})/gi, byteOf))
}
