/** A folder: its keys and subfolders, a search below it, and its deleted keys. */
import { FileText, Folder, FolderOpen, Plus, Trash2 } from 'lucide-preact'
import { useMemo, useRef } from 'preact/hooks'
import {
  Button,
  Empty,
  Filter,
  LiveValue,
  NoMatch,
  PageHeader,
  RowName,
  SearchBox,
  Table,
  Tabs,
  Toolbar,
  useCommonTexts,
  useQuery,
  useQueryList,
} from '../../components/kit/index.ts'
import { useRequest } from '../../components/use-request.ts'
import { useDatacenters } from '../../datacenters.ts'
import { type Live, useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkToCreate, linkToKey } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import { CopyNotice, ReplicationBadge, type Replications, useReplications } from './copies.tsx'
import { DeletedKeys } from './deleted.tsx'
import { deleteByName } from './deletion.tsx'
import { baseName, crumbsOf, type KvProps } from './frame.tsx'
import { isFolder } from './paths.ts'
import { prefixesAround, ReplicationTab } from './replication.tsx'
import { useReplicationTexts } from './replication-texts.ts'
import { kvUrl, saysUnsupported } from './requests.ts'
import { SearchResults, useSearch } from './search.tsx'
import { useTexts } from './texts.ts'
import { TreeActions } from './tree-actions.tsx'

/** Names that are followed live, and shown first. */
const FIRST_PAGE = 2000
const LATER_PAGE = 20_000
/** The least time between two reads of a folder that has more names than the first page. */
const REREAD_MS = 2000

export function FolderPage({ datacenter, name }: KvProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const replicationTexts = useReplicationTexts()
  const replications = useReplications(datacenter)
  const mayWrite = usePermission(datacenter, 'key', 'write', name) && !replications.copyOf(name)
  const chosen = useQuery('tab')
  const tab = chosen === 'deleted' || chosen === 'replication' ? chosen : 'keys'
  const prefixCount = prefixesAround(replications, name).length
  const mayReplicate = useDatacenters().length > 1 && replications.live.value !== undefined
  const covering = replications.covering(name)
  const actions = (
    <>
      <TreeActions datacenter={datacenter} name={name} mayWrite={mayWrite} holdsCopy={replications.holdsCopy(name)} />
      {mayWrite && (
        <Button kind="primary" icon={Plus} href={linkToCreate(datacenter, name)}>
          {common.create}
        </Button>
      )}
    </>
  )
  const tabs = [
    { label: texts.keys, href: linkToKey(datacenter, name), current: tab === 'keys' },
    { label: texts.deletedKeys, href: linkToKey(datacenter, name, { tab: 'deleted' }), current: tab === 'deleted' },
    (prefixCount > 0 || mayReplicate || tab === 'replication') && {
      label: replicationTexts.title,
      href: linkToKey(datacenter, name, { tab: 'replication' }),
      current: tab === 'replication',
      count: prefixCount || undefined,
    },
  ]
  const Content = { keys: Keys, deleted: DeletedKeys, replication: ReplicationTab }[tab]
  return (
    <>
      <PageHeader
        title={baseName(name) || texts.title}
        crumbs={crumbsOf(datacenter, name)}
        badges={<ReplicationBadge replication={covering} />}
        actions={actions}
      />
      <Tabs label={texts.folder} tabs={tabs} />
      {tab !== 'replication' && (
        <CopyNotice
          datacenter={datacenter}
          replication={covering}
          linkIn={(other) => linkToKey(other, name, { tab: chosen })}
        />
      )}
      <Content {...{ datacenter, name, mayWrite, replications }} />
    </>
  )
}

function Keys({
  datacenter,
  name,
  mayWrite,
  replications,
}: KvProps & { mayWrite: boolean; replications: Replications }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const kinds = useQueryList('kind')
  const search = useSearch(datacenter, name, useQuery('filter'))
  const { live, count } = useNames(datacenter, name)
  const rows = useMemo(() => {
    const wanted = (kind: string) => kinds.length === 0 || kinds.includes(kind)
    // The entry that marks the folder itself is not listed.
    const folders = wanted('folder') ? (live.value ?? []).filter((each) => isFolder(each) && each !== name) : []
    return folders.concat(wanted('key') ? (live.value ?? []).filter((each) => !isFolder(each)) : [])
  }, [live.value, kinds])
  const total = count - (live.value?.[0] === name ? 1 : 0)
  const empty =
    total > 0 ? (
      <NoMatch />
    ) : (
      <Empty
        live={live}
        icon={FolderOpen}
        title={name === '' ? texts.noKeys : texts.emptyFolder}
        command={/^[\w./-]*$/.test(name) ? `consul kv put ${name}greeting hello` : undefined}
      >
        {texts.noKeysHelp}
      </Empty>
    )
  const options = (['folder', 'key'] as const).map((value) => ({ value, label: texts[value] }))
  return (
    <>
      <Toolbar count={search ? search.count : live.value && [kinds.length === 0 ? total : rows.length, total]}>
        <SearchBox placeholder={texts.searchHelp} />
        {!search && <Filter name="kind" label={common.kind} options={options} />}
      </Toolbar>
      {search ? (
        <SearchResults datacenter={datacenter} name={name} search={search} />
      ) : (
        <LiveValue live={live}>
          {() => (
            <Table
              label={texts.keys}
              rows={rows}
              keyOf={(key) => key}
              empty={empty}
              columns={[
                {
                  id: 'Key',
                  header: common.name,
                  sortBy: (key) => key,
                  cell: (key) => (
                    <RowName
                      href={linkToKey(datacenter, key)}
                      icon={isFolder(key) ? Folder : FileText}
                      badges={
                        !replications.covering(name) && <ReplicationBadge replication={replications.covering(key)} />
                      }
                    >
                      {key.slice(name.length)}
                    </RowName>
                  ),
                },
                {
                  id: 'Kind',
                  header: common.kind,
                  width: '8rem',
                  sortBy: (key) => (isFolder(key) ? 0 : 1),
                  cell: (key) => <span class="quiet">{isFolder(key) ? texts.folder : texts.key}</span>,
                },
                mayWrite && {
                  id: 'actions',
                  header: common.actions,
                  hideHeader: true,
                  width: '3.5rem',
                  show: 'always',
                  align: 'end',
                  cell: (key) =>
                    !replications.holdsCopy(key) && (
                      <Button
                        kind="ghost"
                        small
                        icon={Trash2}
                        label={texts.deleteNamed(key.slice(name.length))}
                        onClick={() => deleteByName(datacenter, key)}
                      />
                    ),
                },
              ]}
            />
          )}
        </LiveValue>
      )}
    </>
  )
}

/**
 * The names in a folder. The first page is live. If there are more, all are read in pages, and again whenever that page
 * or their count changes. Servers without pages send the whole list.
 */
function useNames(datacenter: string, name: string): { live: Live<string[]>; count: number } {
  const url = (query: string) => kvUrl(datacenter, name, `keys&separator=/${query}`)
  const hasPages = useRef(true)
  const first = useLive<string[]>(hasPages.current ? url(`&page-size=${FIRST_PAGE}`) : undefined)
  if (saysUnsupported(first.failure)) hasPages.current = false
  const whole = useLive<string[]>(hasPages.current ? undefined : url(''))
  const isLarge = hasPages.current && first.value?.length === FIRST_PAGE
  const count = useLive<number>(isLarge ? url('&count') : undefined).value
  const lastRead = useRef(-Infinity)
  const all = useRequest(
    isLarge && count !== undefined ? name : undefined,
    async (signal) => {
      await new Promise((done) => setTimeout(done, Math.max(0, lastRead.current + REREAD_MS - performance.now())))
      let names: string[] = []
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = await kvAgent(datacenter).kv.keysPage(name, {
          separator: '/',
          pageSize: LATER_PAGE,
          after,
          signal,
        })
        names = names.concat(page.value)
        after = page.nextAfter
      }
      lastRead.current = performance.now()
      return names
    },
    [count, first.value],
  )
  const read = hasPages.current ? first : whole
  const value = read.missing ? NO_NAMES : (all.value ?? read.value)
  const live = { ...read, value, missing: false, failure: read.failure ?? all.failure }
  return { live, count: all.value?.length ?? count ?? value?.length ?? 0 }
}

const NO_NAMES: string[] = []
