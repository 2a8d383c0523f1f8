/** Finds the query templates that Proconsul's servers could not execute. */
import type { PreparedQuery } from '../../api/index.ts'
import { isTemplate, templateProblem } from '../../core/store/catalog/query-template.ts'
import type { PreparedQuery as StoredQuery } from '../../model/catalog/prepared-query.ts'

/** @param listed as an agent lists them, with all fields */
export function unusableTemplates(listed: readonly PreparedQuery[]): string[] {
  return (listed as readonly StoredQuery[])
    .filter((query) => isTemplate(query) && templateProblem(query) !== undefined)
    .map(({ ID, Name }) => Name || ID)
}
