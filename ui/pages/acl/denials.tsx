/** What ACLs have refused a token, on this agent and the servers, with the rules that would allow it. */
import { RefreshCw } from 'lucide-preact'
import { useEffect, useState } from 'preact/hooks'
import type { AclDenial, AclDenials, AclMissingPermission } from '../../../src/api/index.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import { Badge, Button, Card, Copy, Facts, Loading, Notice, RelativeTime } from '../../components/kit/index.ts'
import { usePreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { useTexts } from './texts.ts'

const NOTHING: AclDenials = { Denials: [], Agents: [] }

interface Found extends AclDenials {
  serversError?: string | undefined
  agentError?: string | undefined
}

async function readDenials(datacenter: string, accessor: string, signal: AbortSignal): Promise<Found> {
  const { acl, agent } = agentOf(datacenter)
  const [ofServers, ofAgent] = await Promise.allSettled([
    acl.denials({ accessor, signal }),
    datacenter === settings.datacenter ? agent.denials({ accessor, signal }) : NOTHING,
  ])
  const servers = ofServers.status === 'fulfilled' ? ofServers.value : NOTHING
  const isServer = ({ Node }: { Node: string }) => servers.Agents.some((each) => each.Node === Node)
  const own = ofAgent.status === 'fulfilled' && !ofAgent.value.Agents.some(isServer) ? ofAgent.value : NOTHING
  return {
    Denials: [...own.Denials, ...servers.Denials].sort((a, b) => Date.parse(b.LastTime) - Date.parse(a.LastTime)),
    Agents: [...own.Agents, ...servers.Agents],
    serversError: ofServers.status === 'rejected' ? reasonOf(ofServers.reason) : undefined,
    agentError: ofAgent.status === 'rejected' ? reasonOf(ofAgent.reason) : undefined,
  }
}

/** The record has no index to block on, so it is read on request. */
export function Denials({ datacenter, accessor }: { datacenter: string; accessor: string }) {
  const texts = useTexts().denials
  const question = JSON.stringify([datacenter, accessor, usePreference('token')])
  const [refreshes, setRefreshes] = useState(0)
  const [read, setRead] = useState<{ question: string; found: Found }>()
  useEffect(() => {
    const abort = new AbortController()
    void readDenials(datacenter, accessor, abort.signal).then(
      (found) => abort.signal.aborted || setRead({ question, found }),
    )
    return () => abort.abort()
  }, [question, refreshes])
  if (read?.question !== question) return <Loading />
  const { Denials: denials, Agents, serversError, agentError } = read.found
  const reporting = Agents.filter((each) => each.Error === '')
  const problems = [
    ...(agentError === undefined ? [] : [texts.noAgent(agentError)]),
    ...(serversError === undefined ? [] : [texts.noServers(serversError)]),
    ...Agents.flatMap((each) => (each.Error === '' ? [] : texts.notReporting(each.Node, each.Error))),
  ]
  const refresh = (
    <Button icon={RefreshCw} onClick={() => setRefreshes(refreshes + 1)}>
      {texts.refresh}
    </Button>
  )
  return (
    <Card title={texts.title} description={texts.help} actions={refresh}>
      <Notice title={texts.partial}>
        {texts.partialHelp} <code>consul acl denials -accessor-id {accessor}</code>
      </Notice>
      {problems.map((problem) => (
        <Notice key={problem} tone="warning">
          {problem}
        </Notice>
      ))}
      {denials.length === 0 && reporting.length > 0 && (
        <p class="quiet">
          {texts.none(reporting.map(({ Node }) => Node))}{' '}
          {reporting.every(({ DefaultPolicy }) => DefaultPolicy === 'allow') && texts.byDefault}
        </p>
      )}
      {denials.map((denial) => (
        <Denial key={JSON.stringify(denial)} denial={denial} />
      ))}
    </Card>
  )
}

const permissionOf = ({ Resource, Access, Name, IsPrefix }: AclMissingPermission) =>
  `${Resource}:${Access}${Name === '' && !IsPrefix ? '' : ` ${JSON.stringify(Name)}${IsPrefix ? '…' : ''}`}`

function Denial({ denial }: { denial: AclDenial }) {
  const { denials: texts, rule } = useTexts()
  const { Operation, Kind, Origin, Node, Address, Missing, Rule, IsOverridden, OverridesDeny, Count, LastTime } = denial
  return (
    <div class="acl-denial">
      <p>
        <code>{Operation}</code> {Kind === 'filtered' && <Badge>{texts.emptied}</Badge>}
      </p>
      <Facts
        inline
        facts={[
          [texts.lacks, Missing.map(permissionOf).join(', ') || texts.notKnown],
          [texts.agent, Node],
          [texts.caller, Origin === 'agent' ? texts.itself : Address],
          [texts.count, String(Count)],
          [texts.last, <RelativeTime key="last" time={LastTime} />],
        ]}
      />
      {Rule !== '' && (
        <Copy text={Rule} what={rule}>
          <code class="acl-snippet">{Rule}</code>
        </Copy>
      )}
      {IsOverridden && <p class="quiet">{texts.overridden}</p>}
      {OverridesDeny && <p class="quiet">{texts.overridesDeny}</p>}
    </div>
  )
}
