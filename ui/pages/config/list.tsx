/** The config entries of all kinds in one table, those with a problem first. */
import { FileCog, Plus } from 'lucide-preact'
import { useCallback, useMemo } from 'preact/hooks'
import type { ConfigEntry } from '../../../src/api/index.ts'
import {
  Badge,
  Button,
  type Column,
  compareText,
  Empty,
  Filter,
  LiveValue,
  NoMatch,
  Notice,
  PageHeader,
  RowName,
  SearchBox,
  Table,
  Toolbar,
  useCommonTexts,
  useFacets,
  useQuery,
} from '../../components/kit/index.ts'
import { linkTo } from '../../router.ts'
import { idOfEntry, KIND_NAMES } from './kinds.ts'
import { useMayCreate } from './primary.tsx'
import { entryLink, labelOf, useEntries } from './shared.tsx'
import { problemsOf } from './status.ts'
import { summaryOf } from './summary.ts'
import { useTexts } from './texts.ts'

const nameOf = (entry: ConfigEntry) => idOfEntry(entry).name
const FACETS = { kind: { valuesOf: ({ Kind }: ConfigEntry) => [Kind] } }

export function Entries({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const common = useCommonTexts()
  // The API lists one kind at a time. The kinds are constant, and so is the order of these hooks.
  const lives = KIND_NAMES.map((kind) => useEntries(datacenter, kind))
  const values = lives.map(({ value }) => value)
  const all = useMemo(() => {
    const hasProblem = (entry: ConfigEntry) => Number(problemsOf(entry).length > 0)
    return values
      .flatMap((each) => each ?? [])
      .sort((a, b) => hasProblem(b) - hasProblem(a) || compareText(nameOf(a), nameOf(b)))
  }, values)
  const search = useQuery('filter').trim().toLowerCase()
  const matches = useCallback(
    (each: ConfigEntry) => `${each.Kind} ${nameOf(each)}`.toLowerCase().includes(search),
    [search],
  )
  const { rows, counts } = useFacets(all, matches, FACETS)
  const mayCreate = useMayCreate(datacenter, ['mesh', 'service', 'intention'], all.map(nameOf))

  const isLoaded = lives.every(({ value, failure }) => value !== undefined || failure !== undefined)
  const failed = KIND_NAMES.filter((_, at) => lives[at]!.failure !== undefined)
  const isAllFailed = failed.length === lives.length
  const live = { ...lives[0]!, ...(!isAllFailed && { value: isLoaded ? all : undefined, failure: undefined }) }
  const filtered = lives.some((each) => each.filtered)
  const columns: Column<ConfigEntry>[] = [
    {
      id: 'Name',
      header: common.name,
      sortBy: nameOf,
      cell: (entry) => (
        <RowName
          href={entryLink(datacenter, idOfEntry(entry))}
          badges={problemsOf(entry).length > 0 && <Badge tone="critical">{texts.problem}</Badge>}
        >
          {nameOf(entry)}
          <span class="unseen"> ({entry.Kind})</span>
        </RowName>
      ),
    },
    {
      id: 'Kind',
      header: common.kind,
      show: 'always',
      width: '13rem',
      narrowWidth: '10.5rem',
      sortBy: ({ Kind }) => Kind,
      cell: ({ Kind }) => <Badge>{Kind}</Badge>,
    },
    {
      id: 'summary',
      header: texts.summary,
      show: 'wide',
      width: '42%',
      cell: (entry) => (
        <span class="quiet">{problemsOf(entry)[0]?.Message ?? (summaryOf(entry) || texts.kinds[entry.Kind])}</span>
      ),
    },
  ]
  return (
    <>
      <PageHeader
        title={texts.title}
        description={texts.intro}
        actions={
          mayCreate && (
            <Button kind="primary" icon={Plus} href={linkTo(datacenter, ['config', 'new'])}>
              {texts.create}
            </Button>
          )
        }
      />
      {failed.length > 0 && !isAllFailed && (
        <Notice tone="critical" title={`${common.failed}: ${failed.join(', ')}`}>
          {lives.find(({ failure }) => failure !== undefined)?.failure}
        </Notice>
      )}
      <LiveValue live={live}>
        {() =>
          all.length === 0 ? (
            <Empty
              live={{ ...live, filtered }}
              icon={FileCog}
              title={texts.none}
              command="consul config write entry.hcl"
            >
              {texts.noneHelp}
            </Empty>
          ) : (
            <>
              <Toolbar count={[rows.length, all.length]}>
                <SearchBox placeholder={texts.searchHelp} />
                <Filter
                  name="kind"
                  label={common.kind}
                  options={KIND_NAMES.flatMap((value) =>
                    counts.kind.has(value) ? { value, label: value, count: counts.kind.get(value) } : [],
                  )}
                />
              </Toolbar>
              <Table
                label={texts.title}
                rows={rows}
                columns={columns}
                keyOf={(entry) => labelOf(idOfEntry(entry))}
                toneOf={(entry) => (problemsOf(entry).length > 0 ? 'critical' : undefined)}
                empty={<NoMatch />}
              />
              {filtered && <p class="quiet small">{common.filtered}</p>}
            </>
          )
        }
      </LiveValue>
    </>
  )
}
