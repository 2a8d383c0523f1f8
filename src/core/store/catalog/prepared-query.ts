/**
 * Applies prepared query commands and resolves names to queries. A query matches its exact name and a template matches
 * by prefix; the longest match wins. Templates are rendered in query-template.ts. Source: Consul's
 * agent/consul/state/prepared_query.go.
 */

import { quoteGo } from '../../../base/go/flags.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type {
  IndexedPreparedQueries,
  PreparedQuery,
  PreparedQueryRequest,
} from '../../../model/catalog/prepared-query.ts'
import type { Result } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Found, QuerySource } from '../../../model/query.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { setTableIndex } from '../engine/table-indexes.ts'
import { fold, queryKey, queryNamePrefix, sessionKey, sessionPrefix } from '../engine/tables.ts'
import { ROW_WRITE } from '../engine/write-costs.ts'
import { sessionIdError } from '../kv/kv.ts'
import { compileUnvalidatedTemplate } from '../unvalidated.ts'
import { compileTemplate, isTemplate, renderTemplate } from './query-template.ts'

const INDEX_KEY = 'prepared-queries'
const UUID = /^[\da-f]{8}-[\da-f]{4}-[\da-f]{4}-[\da-f]{4}-[\da-f]{12}$/i

export function applyPreparedQuery(
  txn: WriteTxn,
  index: Index,
  { Op, Query }: PreparedQueryRequest,
  isUnvalidated = false,
): Result {
  switch (Op) {
    case 'create':
    case 'update': {
      const error = Query === null ? 'Missing Query ID' : setQuery(txn, index, Query, isUnvalidated)
      return error === undefined ? { kind: 'done' } : { kind: 'failed', message: error }
    }
    case 'delete': {
      const malformed = sessionIdError(Query?.ID ?? '')
      if (malformed !== undefined) {
        return { kind: 'failed', message: `failed prepared query delete: failed prepared query lookup: ${malformed}` }
      }
      deleteQuery(txn, index, Query!.ID)
      return { kind: 'done' }
    }
    default:
      return { kind: 'failed', message: `Invalid PreparedQuery operation '${String(Op)}'` }
  }
}

/** @returns an error message, or undefined on success */
function setQuery(txn: WriteTxn, index: Index, query: PreparedQuery, isUnvalidated: boolean): string | undefined {
  if (query.ID === '') return 'Missing Query ID'
  const malformed = sessionIdError(query.ID)
  if (malformed !== undefined) return `failed prepared query lookup: ${malformed}`
  const existing = txn.get('prepared-queries', queryKey(query.ID))
  const isOther = (other: PreparedQuery | undefined) => other !== undefined && other.ID !== existing?.ID
  if (query.Name !== '') {
    if (isOther(queryByName(txn, query.Name))) return `name '${query.Name}' aliases an existing query name`
  } else if (isTemplate(query) && isOther(templateByName(txn, ''))) {
    return 'a query template with an empty name already exists'
  }
  if (UUID.test(query.Name) && txn.get('prepared-queries', queryKey(query.Name)) !== undefined) {
    return `name '${query.Name}' aliases an existing query ID`
  }
  if (query.Session !== '') {
    if (txn.get('sessions', sessionKey(query.Session)) === undefined) {
      return `invalid session ${quoteGo(query.Session)}`
    }
  }
  if (isTemplate(query)) {
    const compiled = isUnvalidated ? compileUnvalidatedTemplate(query) : compileTemplate(query)
    if (typeof compiled === 'string') return `failed compiling template: ${compiled}`
  }
  txn.put('prepared-queries', { ...query, CreateIndex: existing?.CreateIndex ?? index, ModifyIndex: index })
  setTableIndex(txn, INDEX_KEY, index)
  return undefined
}

function deleteQuery(txn: WriteTxn, index: Index, id: string): void {
  if (txn.get('prepared-queries', queryKey(id)) === undefined) return
  txn.delete('prepared-queries', queryKey(id))
  setTableIndex(txn, INDEX_KEY, index)
}

/** Deletes the queries bound to a session. */
export function* deleteQueriesOf(txn: WriteTxn, index: Index, session: string): Slices<void> {
  for (const query of txn.by('queries-by-session', sessionPrefix(session))) {
    deleteQuery(txn, index, query.ID)
    if (txn.slice.full(ROW_WRITE)) yield
  }
}

function queryByName(txn: ReadTxn, name: string): PreparedQuery | undefined {
  for (const query of txn.by('queries-by-name', queryNamePrefix(name))) return query
  return undefined
}

function templateByName(txn: ReadTxn, name: string): PreparedQuery | undefined {
  for (const query of txn.by('queries-by-template', queryNamePrefix(name))) return query
  return undefined
}

/** Returns the template whose name is the longest prefix of `name`. */
function templateFor(txn: ReadTxn, name: string): PreparedQuery | undefined {
  const folded = fold(name)
  let best: PreparedQuery | undefined
  let length = -1
  // Templates are sorted by name, so a longer matching prefix comes after a shorter one.
  for (const query of txn.by('queries-by-template', '')) {
    const prefix = fold(query.Name)
    if (prefix > folded) break
    if (prefix.length <= length || !folded.startsWith(prefix)) continue
    best = query
    length = prefix.length
  }
  return best
}

/** @throws ConsulError with Consul's message if the ID is not a UUID */
export function queryGet(txn: ReadTxn, id: string): Found<IndexedPreparedQueries> {
  const index = txn.tableIndex(INDEX_KEY)
  const malformed = sessionIdError(id)
  if (malformed !== undefined) throw new ConsulError('refused', `failed prepared query lookup: ${malformed}`)
  const query = txn.get('prepared-queries', queryKey(id))
  return { Index: index, Queries: query === undefined ? null : [query] }
}

export function queryList(txn: ReadTxn): Found<IndexedPreparedQueries> {
  const queries = [...txn.prefix('prepared-queries', '')]
  return { Index: txn.tableIndex(INDEX_KEY), Queries: queries.length === 0 ? null : queries }
}

/**
 * Resolves an ID or name to a query, rendering it if it is a template.
 * @param source the agent that received the request
 * @throws ConsulError
 */
export function resolveQuery(txn: ReadTxn, idOrName: string, source: QuerySource): PreparedQuery | undefined {
  if (idOrName === '') throw new ConsulError('refused', 'Missing Query ID')
  if (UUID.test(idOrName)) {
    const query = txn.get('prepared-queries', queryKey(idOrName))
    if (query !== undefined) {
      if (!isTemplate(query)) return query
      throw new ConsulError('refused', 'prepared query templates can only be resolved up by name, not by ID')
    }
  }
  const found = queryByName(txn, idOrName) ?? templateFor(txn, idOrName)
  if (found === undefined || !isTemplate(found)) return found
  const rendered = renderTemplate(found, idOrName, source)
  if (typeof rendered === 'string') throw new ConsulError('refused', rendered)
  return rendered
}
