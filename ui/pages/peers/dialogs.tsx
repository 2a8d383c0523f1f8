/** The dialogs that generate a peering token and establish a peering. A token exists only while its dialog is open. */
import { Eye, EyeOff } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useId, useState } from 'preact/hooks'
import type { Peering } from '../../../src/api/index.ts'
import { peerNameError } from '../../../src/model/peering/peering.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import { Button, Copy, Dialog, Notice, TextField, toast, useCommonTexts } from '../../components/kit/index.ts'
import { linkTo, navigate } from '../../router.ts'
import { settings } from '../../settings.ts'
import { useTexts } from './texts.ts'

interface DialogProps {
  /** The peering to renew. Without it, the dialog creates one, and refuses a name that is in use. */
  existing?: Peering | undefined
  onClose(): void
}

const peerings = () => agentOf(settings.datacenter).peering

export function GenerateDialog({ existing, onClose }: DialogProps) {
  const texts = useTexts()
  const [addresses, setAddresses] = useState('')
  const [generated, setGenerated] = useState<Generated>()
  if (generated !== undefined) return <TokenDialog {...generated} onClose={onClose} />
  const generate = async (name: string) => {
    const warnings: string[] = []
    const request = {
      PeerName: name,
      Meta: existing?.Meta,
      ServerExternalAddresses: addresses.split(/[\s,]+/).filter(Boolean),
    }
    const token = await peerings().generateToken(request, { onWarning: (each) => warnings.push(each) })
    setGenerated({ name, token, warnings })
  }
  return (
    <PeerForm
      {...{ existing, onClose }}
      title={existing ? texts.regenerate : texts.generate}
      help={existing ? texts.regenerateHelp : texts.generateHelp}
      submit={generate}
    >
      <TextField
        label={texts.externalAddresses}
        help={texts.externalAddressesHelp}
        mono
        value={addresses}
        onChange={setAddresses}
      />
    </PeerForm>
  )
}

export function EstablishDialog({ existing, onClose }: DialogProps) {
  const texts = useTexts()
  const [token, setToken] = useState('')
  const establish = async (name: string) => {
    // Establishing replaces the metadata of a peering.
    await peerings().establish({ PeerName: name, PeeringToken: token.trim(), Meta: existing?.Meta })
    toast(texts.established(name))
    onClose()
    if (existing === undefined) navigate(linkTo(settings.datacenter, ['peers', name]))
  }
  return (
    <PeerForm
      {...{ existing, onClose }}
      title={existing ? texts.reestablish : texts.establish}
      help={texts.establishHelp}
      submit={establish}
    >
      <TextField label={texts.token} type="password" mono required value={token} onChange={setToken} />
    </PeerForm>
  )
}

interface PeerFormProps extends DialogProps {
  title: string
  help: string
  submit(name: string): Promise<void>
  children: ComponentChildren
}

function PeerForm({ existing, onClose, title, help, submit, children }: PeerFormProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const id = useId()
  const [name, setName] = useState(existing?.Name ?? '')
  const [nameError, setNameError] = useState<string>()
  const [failure, setFailure] = useState<string>()
  const [isBusy, setBusy] = useState(false)
  const onSubmit = async (event: Event) => {
    event.preventDefault()
    setFailure(undefined)
    setNameError(undefined)
    if (peerNameError(name) !== undefined) return setNameError(texts.badName)
    setBusy(true)
    try {
      // With a name that is in use, the API would renew that peering, perhaps for another cluster.
      if (existing === undefined && (await peerings().get(name)) !== null) setNameError(texts.exists)
      else await submit(name)
    } catch (error) {
      setFailure(reasonOf(error))
    }
    setBusy(false)
  }
  return (
    <Dialog
      title={title}
      onClose={onClose}
      footer={
        <>
          <Button onClick={onClose}>{common.cancel}</Button>
          <Button type="submit" form={id} kind="primary" busy={isBusy}>
            {title}
          </Button>
        </>
      }
    >
      <form id={id} class="form" onSubmit={onSubmit}>
        <p>{help}</p>
        <TextField
          label={texts.peerName}
          trims
          help={texts.peerNameHelp}
          error={nameError}
          readOnly={existing !== undefined}
          value={name}
          onChange={setName}
        />
        {children}
        {failure !== undefined && <Notice tone="critical">{failure}</Notice>}
      </form>
    </Dialog>
  )
}

interface Generated {
  name: string
  token: string
  /** Why the token may not work. */
  warnings: readonly string[]
}

function TokenDialog({ name, token, warnings, onClose }: Generated & { onClose(): void }) {
  const texts = useTexts()
  const [isShown, setShown] = useState(false)
  return (
    <Dialog
      title={texts.tokenTitle(name)}
      onClose={onClose}
      footer={
        <Button kind="primary" onClick={onClose}>
          {texts.done}
        </Button>
      }
    >
      {warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          {warning}
        </Notice>
      ))}
      <div class="peer-token">
        <code>{isShown ? token : '•'.repeat(24)}</code>
        <Copy text={token} what={texts.tokenWhat}>
          {null}
        </Copy>
        <Button
          kind="ghost"
          small
          icon={isShown ? EyeOff : Eye}
          label={isShown ? texts.hide : texts.reveal}
          onClick={() => setShown(!isShown)}
        />
      </div>
      <p>{texts.tokenHelp}</p>
      <code class="peer-command">consul peering establish -name {settings.datacenter} -peering-token TOKEN</code>
    </Dialog>
  )
}
