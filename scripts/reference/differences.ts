/** The end of the page on compatibility: the table of intended differences. */
import { DIFFERENCE_LIST } from '../../src/model/intended-differences.ts'
import { type Page, pageEnd, table } from './markdown.ts'

export function differencesPage(): Page {
  const rows = DIFFERENCE_LIST.map(({ what, consul, proconsul }) => [what, consul, proconsul])
  return pageEnd('compatibility.md', [table(['what', 'Consul', 'Proconsul'], rows)])
}
