/** A service's DNS tab: which instances this agent's answer has, and why the others are left out. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { DnsExplainedType, DnsExplanation, DnsGroup } from '../../../src/api/index.ts'
import { agentOf, isForbidden, isUnknownToken, reasonOf } from '../../agent.ts'
import {
  Card,
  Facts,
  Forbidden,
  Loading,
  Notice,
  SelectField,
  TextField,
  updateQuery,
  useQuery,
} from '../../components/kit/index.ts'
import { usePreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { useDnsTexts } from './dns-texts.ts'
import { serviceLink } from './links.ts'

const TYPES: readonly DnsExplainedType[] = ['A', 'AAAA', 'SRV']
const TYPING_MS = 200
/** An explanation cannot block, and also depends on the agent's token and settings, so it is read again. */
const REFRESH_MS = 5000

interface Props {
  datacenter: string
  name: string
  peer: string | undefined
}

export function DnsTab(props: Props) {
  const { datacenter, name, peer } = props
  const texts = useDnsTexts()
  const tag = useQuery('tag')
  const chosen = useQuery('type')
  const type = TYPES.find((each) => each === chosen) ?? 'A'
  const where = peer ? `.${peer}.peer` : datacenter === settings.datacenter ? '' : `.${datacenter}.dc`
  const { explanation, error } = useExplanation(datacenter, `${tag && `${tag}.`}${name}.service${where}`, type)
  return (
    <>
      <Card>
        <div class="form-row">
          <SelectField
            label={texts.type}
            value={type}
            options={TYPES.map((value) => ({ value, label: value }))}
            onChange={(value) => updateQuery({ type: value })}
          />
          <TextField mono trims label={texts.tag} value={tag} onChange={(value) => updateQuery({ tag: value })} />
        </div>
      </Card>
      {explanation ? (
        <Explanation {...props} explanation={explanation} />
      ) : error === undefined ? (
        <Loading />
      ) : isForbidden(error) && !isUnknownToken(error) ? (
        <Forbidden reason={reasonOf(error)} />
      ) : (
        <Notice tone="critical">{reasonOf(error)}</Notice>
      )}
    </>
  )
}

function useExplanation(datacenter: string, name: string, type: DnsExplainedType) {
  const question = JSON.stringify([name, type, usePreference('token')])
  const [answer, setAnswer] = useState<{ question: string; explanation?: DnsExplanation; error?: unknown }>()
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined)
  useEffect(() => {
    const abort = new AbortController()
    async function ask() {
      const result = await agentOf(datacenter)
        .agent.explainDns(name, { type, relative: true, signal: abort.signal })
        .then(
          (explanation) => ({ explanation }),
          (error: unknown) => ({ error }),
        )
      if (abort.signal.aborted) return
      setAnswer({ question, ...result })
      timer.current = setTimeout(ask, REFRESH_MS)
    }
    timer.current = setTimeout(ask, answer === undefined ? 0 : TYPING_MS)
    return () => {
      clearTimeout(timer.current)
      abort.abort()
    }
  }, [question])
  return answer?.question === question ? answer : { explanation: undefined, error: undefined }
}

function Explanation({ explanation, ...props }: Props & { explanation: DnsExplanation }) {
  const texts = useDnsTexts()
  const { Name, Agent, Answer, Problem, Suggestion, Stale, Groups, MissingPermissions, CatalogError } = explanation
  const { FailedOverTo } = explanation
  const isDenied = Groups.some(({ Reason }) => Reason.endsWith('denied'))
  const needsToken = isDenied || Problem === 'unknown-token' || Problem === 'permission-denied'
  return (
    <>
      <Facts
        inline
        facts={[
          [texts.name, <code key="name">{Name}</code>],
          [texts.agent, Agent.Node],
          [texts.answer, Answer && texts.records(Answer.Code, Answer.Records, Answer.UdpRecords)],
          [texts.token, Agent.Token && texts.tokens[Agent.Token]],
        ]}
      />
      {Agent.Addresses.length === 0 && <Notice tone="critical">{texts.disabled}</Notice>}
      {Problem && (
        <Notice tone="critical" title={texts.problems[Problem]}>
          {explanation.Error}
        </Notice>
      )}
      {FailedOverTo && <Notice tone="warning">{texts.failedOver(FailedOverTo)}</Notice>}
      {Suggestion && <Notice>{texts.suggestion(Suggestion)}</Notice>}
      {needsToken && (
        <Notice tone="warning" title={texts.tokenRemedy}>
          <div>
            <code>consul acl token create -description=DNS -templated-policy=builtin/dns</code>
          </div>
          <div>
            <code>consul acl set-agent-token dns SECRET_ID</code>
          </div>
        </Notice>
      )}
      {Stale && <Notice tone="warning">{texts.stale(Stale.LastKnown, Math.ceil(Stale.AgeMs / 1000))}</Notice>}
      {Groups.map((group) => (
        <Group
          key={group.Reason}
          {...props}
          datacenter={(group.InAnswer && FailedOverTo) || props.datacenter}
          group={group}
        />
      ))}
      {MissingPermissions.length > 0 && <Notice>{texts.missing(MissingPermissions.join(', '))}</Notice>}
      {CatalogError && (
        <Notice tone="warning" title={texts.catalogFailed}>
          {CatalogError}
        </Notice>
      )}
    </>
  )
}

function Group({ datacenter, name, peer, group }: Props & { group: DnsGroup }) {
  const texts = useDnsTexts()
  const { Reason, InAnswer, Count, Instances } = group
  const title = (InAnswer ? texts.included : texts.leftOut)(Count)
  const reason = texts.reasons[Reason]
  return (
    <Card flush title={title} description={reason}>
      <ul class="item-list" aria-label={reason || title}>
        {Instances.map(({ Node, ID, Address, Port, Checks }) => (
          <li key={`${Node}/${ID}`}>
            <div class="catalog-heading">
              {Reason === 'not-synced' ? (
                <span>{ID}</span>
              ) : (
                <a href={serviceLink(datacenter, name, peer, 'instances', Node, ID)}>{ID}</a>
              )}
              <span class="quiet">{[Node, Address, Port].filter(Boolean).join(' · ')}</span>
            </div>
            {Checks.map(({ CheckID, Status, Output }) => (
              <p key={CheckID} class="quiet small">
                <code>{CheckID}</code> {texts.status(Status)} {Output}
              </p>
            ))}
          </li>
        ))}
        {Count > Instances.length && <li class="quiet">{texts.more(Count - Instances.length)}</li>}
      </ul>
    </Card>
  )
}
