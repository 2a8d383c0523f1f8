/** One prepared query: its definition as JSON, and its result. */

import { Play } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { PreparedQuery, QueryResult } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { Editor } from '../../components/editor.tsx'
import {
  Button,
  Card,
  Copy,
  confirm,
  LiveValue,
  PageHeader,
  RelativeTime,
  Table,
  TextField,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { useRequest } from '../../components/use-request.ts'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, navigate } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { useDraft } from '../../saving/use-draft.ts'
import { syntaxError } from '../../values.ts'
import { addressOf } from '../catalog/filters.ts'
import { useRead } from '../catalog/reads.ts'
import { usersOfQuery } from '../lookups.ts'
import { useTexts } from './texts.ts'

const TEMPLATE: PreparedQuery = {
  Name: '',
  Service: { Service: '', OnlyPassing: true, Tags: [], Failover: { NearestN: 0, Datacenters: [] } },
  DNS: { TTL: '' },
}
const SERVER_FIELDS = { ID: undefined, CreateIndex: undefined, ModifyIndex: undefined }
/** The servers put this in place of the token for callers without `acl:write`, and refuse to store it. */
const HIDDEN = '<hidden>'

function jsonOf(query: PreparedQuery | null): string {
  return JSON.stringify(query ? { ...query, ...SERVER_FIELDS, Token: query.Token && HIDDEN } : TEMPLATE, null, 2)
}

/** @param id undefined for a new query */
export function QueryPage({ datacenter, id }: { datacenter: string; id: string | undefined }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const list = linkTo(datacenter, ['queries'])
  const queries = () => agentOf(datacenter).query
  const url = id && `/v1/query/${encodeURIComponent(id)}?dc=${encodeURIComponent(datacenter)}`
  const draft = useDraft<PreparedQuery, string>({
    id: id ?? '',
    live: useLive(url),
    isNew: id === undefined,
    // Updates and deletions have no check-and-set. Creation is refused if the name is taken.
    unconditional: true,
    draftOf: jsonOf,
    textOf: (text) => text,
    fromText: (text) => text,
    async read(text) {
      if (id !== undefined) return queries().get(id)
      const name = String((JSON.parse(text) as PreparedQuery | null)?.Name ?? '').toLowerCase()
      return (await queries().list()).value.find(({ Name }) => name !== '' && Name?.toLowerCase() === name) ?? null
    },
    async write(text, base) {
      const typed: PreparedQuery = JSON.parse(text)
      const query = { ...typed, Token: typed.Token === HIDDEN ? (base?.Token ?? HIDDEN) : typed.Token }
      if (base === null) return { ...query, ID: await queries().create({ ...query, ID: undefined }) }
      await queries().update({ ...query, ID: base.ID! })
      return true
    },
    remove: (base) => queries().delete(base.ID!),
    onSaved(stored) {
      // A query that is created again gets another ID.
      if (stored && stored.ID !== id) navigate(linkTo(datacenter, ['queries', stored.ID!]), { saved: true })
    },
    onRemoved: () => navigate(list, { saved: true }),
  })
  const query = id === undefined ? undefined : (draft.latest ?? draft.base)
  const hasName = Boolean(query?.Name || query?.Template?.Type)
  // A query without a name is protected only by its ID.
  const mayWrite = usePermission(datacenter, 'query', 'write', query?.Name) || !hasName
  const title = id === undefined ? texts.newQuery : query?.Name || id
  const affects = query ? usersOfQuery(datacenter, query) : undefined
  const confirmRename = (text: string) => {
    const name = String((JSON.parse(text) as PreparedQuery).Name ?? '')
    if (!query || !hasName || (query.Name ?? '').toLowerCase() === name.toLowerCase()) return true
    const question = { title: common.renameQuestion(query.Name || '""', name || '""'), body: texts.renameHelp }
    return confirm({ ...question, affects: usersOfQuery(datacenter, query, name), action: common.rename, danger: true })
  }
  return (
    <>
      <PageHeader
        title={title}
        crumbs={[{ label: texts.title, href: list }]}
        description={id && <Copy text={id} what="ID" />}
      />
      <div class={query ? 'columns' : undefined}>
        <DraftForm
          draft={draft}
          mayWrite={mayWrite}
          invalid={!draft.value?.trimStart().startsWith('{') || syntaxError('json', draft.value) !== undefined}
          saveLabel={id === undefined ? common.create : undefined}
          deleteQuestion={
            id && { title: texts.deleteQuestion(title), body: `${texts.deleteHelp} ${common.irreversible}`, affects }
          }
          beforeSave={confirmRename}
        >
          {(text) => (
            <>
              <Editor label={texts.definition} language="json" text={text} readOnly={!mayWrite} onText={draft.edit} />
              {query?.Token && <p class="quiet small">{texts.tokenHelp}</p>}
            </>
          )}
        </DraftForm>
        {query && <Result datacenter={datacenter} query={query} />}
      </div>
    </>
  )
}

function Result({ datacenter, query }: { datacenter: string; query: PreparedQuery }) {
  const texts = useTexts()
  const common = useCommonTexts()
  // A template is executed by a name that it matches.
  const isTemplate = Boolean(query.Template?.Type)
  const [name, setName] = useState(query.Name ?? '')
  const [ran, setRan] = useState<string>()
  const [source, setSource] = useState<QueryResult | null>()
  // A result has no blocking query, so it is run again when its definition or the instances of its service change.
  const health = source
    ? `health/${query.Service.Connect ? 'connect' : 'service'}/${encodeURIComponent(source.Service)}`
    : undefined
  const local = useRead(datacenter, health, { peer: query.Service.Peer })
  const remote = useRead((!source?.PeerName && source?.Datacenter) || datacenter, health, { peer: source?.PeerName })
  const result = useRequest(
    ran,
    async (signal) => {
      const found = await agentOf(datacenter).query.execute(isTemplate ? ran! : query.ID!, { signal })
      if (!signal.aborted) setSource(found)
      return { found, at: Date.now() }
    },
    [JSON.stringify(query), local.value, remote.value],
  )
  const run = (
    <Button
      small
      icon={Play}
      disabled={isTemplate && name === ''}
      onClick={() => (ran === name ? result.again() : setRan(name))}
    >
      {texts.run}
    </Button>
  )
  return (
    <Card title={texts.result} actions={run}>
      {isTemplate && <TextField label={texts.lookup} trims mono value={name} onChange={setName} />}
      {ran === undefined ? (
        <p class="quiet">{texts.resultHelp}</p>
      ) : (
        <LiveValue live={result}>
          {({ found, at }) => (
            <>
              <p role="status">
                {found
                  ? texts.summary(found.Nodes.length, found.PeerName || found.Datacenter, found.Failovers)
                  : texts.noMatch}
              </p>
              <p class="quiet small">
                {common.lastUpdate} <RelativeTime time={at} />
              </p>
              <Table
                label={texts.result}
                rows={found?.Nodes ?? []}
                keyOf={({ Node, Service }) => JSON.stringify([Node.Node, Service.ID])}
                empty={null}
                columns={[
                  { id: 'Node', header: common.node, cell: ({ Node }) => Node.Node },
                  {
                    id: 'Address',
                    header: common.address,
                    show: 'always',
                    cell: (row) => <code>{addressOf(row)}</code>,
                  },
                ]}
              />
            </>
          )}
        </LiveValue>
      )}
    </Card>
  )
}
