/**
 * Maintenance and deregistration. An agent owns its registrations: only it has a maintenance mode for them, and it
 * restores what is removed from the catalog. The page reaches only the agent that serves it.
 */
import { Wrench } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { UiNode } from '../../../src/api/index.ts'
import { NODE_MAINTENANCE, SERF_HEALTH, SERVICE_MAINTENANCE } from '../../../src/api/overview/health.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import { Button, type Confirmation, confirm, TextField, toast } from '../../components/kit/index.ts'
import { usePermissionState } from '../../permissions.ts'
import { settings } from '../../settings.ts'
import { useActionTexts } from './action-texts.ts'
import { sourceOf } from './filters.ts'
import type { Instance } from './instances.ts'

/** The agent of a node: the one that serves the page, another one, one that is unreachable, or none. */
type Owner = 'own' | 'other' | 'dead' | 'none'

function ownerOf(datacenter: string, node: string, checks: Instance['Checks']): Owner {
  if (datacenter === settings.datacenter && node.toLowerCase() === settings.node.toLowerCase()) return 'own'
  const gossip = checks.find(({ CheckID }) => CheckID === SERF_HEALTH)
  return gossip === undefined ? 'none' : gossip.Status === 'critical' ? 'dead' : 'other'
}

async function perform(question: Confirmation, request: () => Promise<void>, done: string): Promise<void> {
  if (!(await confirm(question))) return
  try {
    await request()
    toast(done)
  } catch (error) {
    toast(reasonOf(error), { tone: 'critical' })
  }
}

export function InstanceActions({ datacenter, instance }: { datacenter: string; instance: Instance }) {
  const texts = useActionTexts()
  const { Node, Service, Checks } = instance
  const owner = ownerOf(datacenter, Node.Node, Checks)
  const mayWriteService = usePermissionState(datacenter, 'service', 'write', Service.Service)
  const mayWriteNode = usePermissionState(datacenter, 'node', 'write', Node.Node)
  if (Node.PeerName) return <p class="quiet small">{texts.imported}</p>
  if (Service.ID === 'consul') return <p class="quiet small">{texts.server}</p>
  if (owner === 'other') return <p class="quiet small">{texts.otherAgent(Node.Node)}</p>
  // The catalog accepts either permission.
  const mayWrite = mayWriteService || (owner !== 'own' && mayWriteNode)
  if (!mayWrite)
    return mayWriteService === false ? <p class="quiet small">{texts.needsWrite(Service.Service)}</p> : null

  const source = sourceOf(Service)
  const body = (
    <>
      <p>{texts.deregisterHelp[owner]}</p>
      {source && <p>{texts.mayReturn(source)}</p>}
    </>
  )
  const deregister = () =>
    perform(
      { title: texts.deregisterQuestion(Service.ID, Node.Node), body, action: texts.deregister, danger: true },
      () =>
        owner === 'own'
          ? agentOf(datacenter).agent.deregisterService(Service.ID)
          : agentOf(datacenter).catalog.deregister({ Datacenter: datacenter, Node: Node.Node, ServiceID: Service.ID }),
      texts.deregistered(Service.ID),
    )
  const isOn = Checks.some(({ CheckID }) => CheckID === SERVICE_MAINTENANCE + Service.ID)
  return (
    <div class="cluster">
      {owner === 'own' && <MaintenanceButton datacenter={datacenter} service={Service.ID} isOn={isOn} />}
      <Button small kind="danger" onClick={deregister}>
        {texts.deregister}
      </Button>
      {owner !== 'own' && <span class="quiet small">{texts.noMaintenance[owner]}</span>}
    </div>
  )
}

export function NodeActions({ datacenter, node }: { datacenter: string; node: UiNode }) {
  const texts = useActionTexts()
  const owner = ownerOf(datacenter, node.Node, node.Checks)
  const mayWrite = usePermissionState(datacenter, 'node', 'write', node.Node)
  if (node.PeerName || !mayWrite) return null
  if (owner !== 'own') return <p class="quiet small">{texts.noMaintenance[owner]}</p>
  const isOn = node.Checks.some(({ CheckID }) => CheckID === NODE_MAINTENANCE)
  return (
    <div class="cluster">
      <MaintenanceButton datacenter={datacenter} isOn={isOn} />
    </div>
  )
}

/** @param service the instance's ID; without it, the button is for the agent's node */
function MaintenanceButton({ datacenter, service, isOn }: { datacenter: string; service?: string; isOn: boolean }) {
  const texts = useActionTexts()
  const action = isOn ? texts.end : texts.start
  function toggle(): Promise<void> {
    const name = service ?? settings.node
    let reason = ''
    const body = isOn ? (
      texts.endHelp
    ) : (
      <div class="stack">
        <p>{service === undefined ? texts.startNodeHelp : texts.startHelp}</p>
        <Reason
          onChange={(text) => {
            reason = text
          }}
        />
      </div>
    )
    return perform(
      { title: isOn ? texts.endQuestion(name) : texts.startQuestion(name), body, action },
      () => agentOf(datacenter).agent.maintain({ enable: !isOn, service, reason: reason.trim() || undefined }),
      isOn ? texts.ended : texts.started,
    )
  }
  return (
    <Button small icon={Wrench} onClick={toggle}>
      {action}
    </Button>
  )
}

function Reason({ onChange }: { onChange(text: string): void }) {
  const texts = useActionTexts()
  const [value, setValue] = useState('')
  const change = (text: string) => {
    setValue(text)
    onChange(text)
  }
  return <TextField label={texts.reason} value={value} onChange={change} />
}
