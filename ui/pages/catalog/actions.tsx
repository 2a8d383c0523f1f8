/**
 * Drains, maintenance and deregistration. An agent owns its registrations: only it has a maintenance mode for them, and
 * it restores what is removed from the catalog. The page reaches only the agent that serves it, but can drain anything.
 */

import { CirclePause, Wrench } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { UiNode } from '../../../src/api/index.ts'
import { NODE_MAINTENANCE, SERF_HEALTH, SERVICE_MAINTENANCE } from '../../../src/api/overview/health.ts'
import type { DrainTarget } from '../../../src/model/catalog/drain.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import { Button, type Confirmation, confirm, TextField, toast } from '../../components/kit/index.ts'
import { usePermissionState } from '../../permissions.ts'
import { settings } from '../../settings.ts'
import { usersOfChecks } from '../lookups.ts'
import { useActionTexts } from './action-texts.ts'
import { DrainDialog } from './drain-dialog.tsx'
import { useDrainTexts } from './drain-texts.ts'
import { DrainNotices } from './drains.tsx'
import { sourceOf } from './filters.ts'
import type { Instance } from './instances.ts'

/** The agent of a node: the one that serves the page, another one, one that is unreachable, or none. */
type Owner = 'own' | 'other' | 'dead' | 'none'

function ownerOf(datacenter: string, node: string, checks: Instance['Checks']): Owner {
  if (datacenter === settings.datacenter && node.toLowerCase() === settings.node.toLowerCase()) return 'own'
  const gossip = checks.find(({ CheckID }) => CheckID === SERF_HEALTH)
  return gossip === undefined ? 'none' : gossip.Status === 'critical' ? 'dead' : 'other'
}

/** A load balancer may send the request to another agent than the one that has served the page. */
const ownNode = () => ({ ifNode: settings.node })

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
  const { Node, Checks } = instance
  if (Node.PeerName) return <p class="quiet small">{texts.imported}</p>
  return (
    <>
      <DrainNotices datacenter={datacenter} node={Node.Node} checks={Checks} />
      <InstanceButtons datacenter={datacenter} instance={instance} />
    </>
  )
}

function InstanceButtons({ datacenter, instance }: { datacenter: string; instance: Instance }) {
  const texts = useActionTexts()
  const { Node, Service, Checks } = instance
  const owner = ownerOf(datacenter, Node.Node, Checks)
  const mayWriteService = usePermissionState(datacenter, 'service', 'write', Service.Service)
  const mayWriteNode = usePermissionState(datacenter, 'node', 'write', Node.Node)
  const drain = useDrain(datacenter, { Node: Node.Node, ServiceName: Service.Service, ServiceID: Service.ID })
  // The catalog accepts either permission.
  const mayWrite = mayWriteService || (mayWriteNode && (owner === 'dead' || owner === 'none'))
  if (!mayWrite)
    return mayWriteService === false ? <p class="quiet small">{texts.needsWrite(Service.Service)}</p> : null

  const source = sourceOf(Service)
  const title = texts.deregisterQuestion(Service.ID, Node.Node)
  async function deregister(): Promise<void> {
    if (owner === 'other') {
      if (await confirm({ title, body: texts.otherAgent(Node.Node), action: texts.drainInstead })) drain.open()
      return
    }
    const body = (
      <>
        <p>{texts.deregisterHelp[owner]}</p>
        {source && <p>{texts.mayReturn(source)}</p>}
      </>
    )
    const own = Checks.filter(({ ServiceID }) => ServiceID === Service.ID)
    return perform(
      { title, body, affects: usersOfChecks(datacenter, Node.Node, own), action: texts.deregister, danger: true },
      () =>
        owner === 'own'
          ? agentOf(datacenter).agent.deregisterService(Service.ID, ownNode())
          : agentOf(datacenter).catalog.deregister({ Datacenter: datacenter, Node: Node.Node, ServiceID: Service.ID }),
      texts.deregistered(Service.ID),
    )
  }
  const isOn = Checks.some(({ CheckID }) => CheckID === SERVICE_MAINTENANCE + Service.ID)
  const isServer = Service.ID === 'consul'
  return (
    <div class="cluster">
      {mayWriteService && drain.button}
      {owner === 'own' && !isServer && <MaintenanceButton datacenter={datacenter} service={Service.ID} isOn={isOn} />}
      {isServer ? (
        <span class="quiet small">{texts.server}</span>
      ) : (
        <Button small kind="danger" onClick={deregister}>
          {texts.deregister}
        </Button>
      )}
    </div>
  )
}

export function NodeActions({ datacenter, node }: { datacenter: string; node: UiNode }) {
  const mayWrite = usePermissionState(datacenter, 'node', 'write', node.Node)
  const drain = useDrain(datacenter, { Node: node.Node, ServiceName: '', ServiceID: '' })
  if (node.PeerName) return null
  const own = node.Checks.filter(({ ServiceID }) => ServiceID === '')
  const isOn = own.some(({ CheckID }) => CheckID === NODE_MAINTENANCE)
  return (
    <>
      <DrainNotices datacenter={datacenter} node={node.Node} checks={own} />
      {mayWrite && (
        <div class="cluster">
          {drain.button}
          {ownerOf(datacenter, node.Node, own) === 'own' && <MaintenanceButton datacenter={datacenter} isOn={isOn} />}
        </div>
      )}
    </>
  )
}

/** The button that opens the dialog of a drain, together with that dialog. */
function useDrain(datacenter: string, target: DrainTarget) {
  const texts = useDrainTexts()
  const [isOpen, setOpen] = useState(false)
  const open = () => setOpen(true)
  const button = (
    <>
      <Button small icon={CirclePause} onClick={open}>
        {texts.drain}
      </Button>
      {isOpen && <DrainDialog datacenter={datacenter} target={target} onClose={() => setOpen(false)} />}
    </>
  )
  return { open, button }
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
      () =>
        agentOf(datacenter).agent.maintain({ enable: !isOn, service, reason: reason.trim() || undefined }, ownNode()),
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
