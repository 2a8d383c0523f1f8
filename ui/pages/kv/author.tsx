/** Who made a change, and when. */
import type { KVVersion } from '../../../src/api/index.ts'
import { Badge, type Column, RelativeTime } from '../../components/kit/index.ts'
import { useRequest } from '../../components/use-request.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo } from '../../router.ts'
import { kvAgent } from './agent.ts'
import { useHistoryTexts } from './history-texts.ts'

/** Tokens whose description is looked up. Others are shown by their accessor ID. */
const LOOKUPS_MAX = 20
const SHORT_ID_CHARS = 8

/** The columns for time and author. A login is shown by its identity. Descriptions of other tokens need `acl:read`. */
export function useChangeColumns(datacenter: string, versions: readonly KVVersion[]): (Column<KVVersion> | false)[] {
  const texts = useHistoryTexts()
  const mayRead = usePermission(datacenter, 'acl', 'read')
  const ids = [...new Set(versions.map(({ AccessorID, Identity }) => (Identity ? '' : AccessorID)))]
    .filter(Boolean)
    .slice(0, LOOKUPS_MAX)
  const names = useRequest(
    mayRead ? datacenter : undefined,
    async (signal) => {
      const { tokens } = kvAgent(datacenter).acl
      const found = new Map<string, string>()
      for (const id of ids) {
        // The token may have been deleted.
        const read = await tokens.read(id, { signal }).catch(() => undefined)
        if (read !== undefined) found.set(id, read.Description ?? '')
      }
      return found
    },
    [ids.toSorted().join()],
  ).value
  const author = ({ AccessorID: id, Identity, Time }: KVVersion) => {
    if (id === '') return <span class="quiet">{Time === null ? texts.unknown : texts.system}</span>
    // A badge, which no token's description can imitate.
    if (Identity)
      return (
        <span class="kv-login">
          <Badge title={`${Identity} (${id})`}>{Identity}</Badge>
        </span>
      )
    const Tag = names?.has(id) ? 'a' : 'span'
    return (
      <Tag
        class="kv-author truncate"
        title={id}
        href={names?.has(id) ? linkTo(datacenter, ['acls', 'tokens', id]) : undefined}
      >
        {names?.get(id) || <code>{id.slice(0, SHORT_ID_CHARS)}</code>}
      </Tag>
    )
  }
  const time = ({ Time }: KVVersion) =>
    Time ? <RelativeTime time={Time} /> : <span class="quiet">{texts.unknown}</span>
  return [
    { id: 'Time', header: texts.time, width: '9.5rem', cell: time },
    versions.some(({ AccessorID }) => AccessorID !== '') && { id: 'Author', header: texts.author, cell: author },
  ]
}
