/** Copies text to the clipboard. */
import { Check, Copy as CopyIcon } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Button } from './button.tsx'
import { useCommonTexts } from './texts.ts'
import { toast } from './toasts.tsx'

const COPIED_MS = 2000

interface CopyProps {
  text: string
  /** Completes the button's name: "Copy address". */
  what: string
  /** Shown before the button. By default the text, monospaced; `null` for the button alone. */
  children?: ComponentChildren
}

export function Copy({ text, what, children = <code>{text}</code> }: CopyProps) {
  const texts = useCommonTexts()
  const [copied, setCopied] = useState(false)
  useEffect(() => {
    if (!copied) return
    const timer = setTimeout(() => setCopied(false), COPIED_MS)
    return () => clearTimeout(timer)
  }, [copied])
  const copy = async () => {
    if (await copyText(text)) setCopied(true)
    else toast(texts.copyFailed, { tone: 'warning' })
  }
  return (
    <span class="copy">
      {children}
      <Button kind="ghost" small icon={copied ? Check : CopyIcon} label={texts.copy(what)} onClick={copy} />
      <span class="unseen" aria-live="polite">
        {copied && texts.copied}
      </span>
    </span>
  )
}

/** @returns whether the browser allowed it */
async function copyText(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    // Pages served over plain HTTP have no Clipboard API.
    const onCopy = (event: ClipboardEvent) => {
      event.clipboardData?.setData('text/plain', text)
      event.preventDefault()
    }
    document.addEventListener('copy', onCopy)
    const done = document.execCommand('copy')
    document.removeEventListener('copy', onCopy)
    return done
  }
}
