/**
 * The requests that carry notifications, and the meaning of their responses. Sources: the Standard Webhooks
 * specification, and the documentation of Slack's incoming webhooks and of DingTalk's and Feishu's custom bots.
 */
import { escapeControls } from '../../base/text/controls.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import { type HistoryEvent, publicEvent, type StoredEvent } from '../../model/catalog/history.ts'
import { actionOf, detailsOf, subjectOf } from '../../model/catalog/history-text.ts'
import type { Destination, NotifyFormat } from '../../model/catalog/notify.ts'

/** A chat message has at most 20 kB at Feishu, and a character takes up to three bytes. */
const [LINES_MAX, LINE_CHARS_MAX] = [15, 400]

export interface Message {
  datacenter: string
  events: readonly StoredEvent[]
  /** It is the sample of `consul notify test`. */
  isTest: boolean
  now: WallMs
}

export interface Post {
  url: string
  headers: Record<string, string>
  body: string
}

/** @returns the HMAC-SHA256 of the text, in base64 */
export type Sign = (key: string | { base64: string }, text: string) => string

interface Format {
  /** The least time between two messages, which keeps within the receiver's rate limit. */
  intervalMs: Millis
  eventsMax: number
  /** Further events are only counted, and do not make a message larger. */
  eventsShown: number
  post(destination: Destination, message: Message, sign: Sign): Post
  /** The field of the response that has an error code, and the field with its description. */
  errorFields?: readonly [code: string, description: string]
  /** The error codes that are about the size or the text of a message. */
  contentCodes?: readonly number[]
}

const JSON_TYPE = { 'Content-Type': 'application/json; charset=utf-8' }
const DIGEST_CHARS = 24
const SECRET_PREFIX = 'whsec_'
const secondsOf = (time: WallMs) => String(Math.floor(time / 1000))

export const FORMATS: Record<NotifyFormat, Format> = {
  json: {
    intervalMs: 100,
    eventsMax: 500,
    eventsShown: 500,
    post({ url, name, secret }, { datacenter, events, isTest, now }, sign) {
      const content = { Datacenter: datacenter, Destination: name, Test: isTest, Events: events.map(publicEvent) }
      const body = JSON.stringify(content)
      // A digest of the body, so that no leader uses one ID for two bodies. The specification allows no dot in it.
      const digest = sign('Webhook-Id', body).replace(/[+/]/g, '_').slice(0, DIGEST_CHARS)
      const id = `${datacenter}-${isTest ? 'test-' : ''}${digest}`.replaceAll('.', '_')
      const timestamp = secondsOf(now)
      const headers: Post['headers'] = { ...JSON_TYPE, 'Webhook-Id': id, 'Webhook-Timestamp': timestamp }
      const key = secret.startsWith(SECRET_PREFIX) ? { base64: secret.slice(SECRET_PREFIX.length) } : secret
      if (secret !== '') headers['Webhook-Signature'] = `v1,${sign(key, `${id}.${timestamp}.${body}`)}`
      return { url, headers, body }
    },
  },
  slack: {
    intervalMs: 1100,
    eventsMax: 5000,
    eventsShown: LINES_MAX,
    post({ url }, message) {
      const text = chatText(message).replaceAll('&', '&amp;')
      const content = { text, mrkdwn: false, parse: 'none', unfurl_links: false, unfurl_media: false }
      return { url, headers: JSON_TYPE, body: JSON.stringify(content) }
    },
  },
  // More than 20 messages in a minute block the bot for ten minutes.
  dingtalk: {
    intervalMs: 4000,
    eventsMax: 5000,
    eventsShown: LINES_MAX,
    errorFields: ['errcode', 'errmsg'],
    contentCodes: [430101, 430102, 430103, 430104, 460101],
    post({ url, secret }, message, sign) {
      const timestamp = Math.floor(message.now)
      const signature = encodeURIComponent(sign(secret, `${timestamp}\n${secret}`))
      const query = secret && `${url.includes('?') ? '&' : '?'}timestamp=${timestamp}&sign=${signature}`
      const content = { msgtype: 'text', text: { content: chatText(message) }, at: { isAtAll: false } }
      return { url: url + query, headers: JSON_TYPE, body: JSON.stringify(content) }
    },
  },
  feishu: {
    intervalMs: 1000,
    eventsMax: 5000,
    eventsShown: LINES_MAX,
    errorFields: ['code', 'msg'],
    contentCodes: [11312, 19036],
    post({ url, secret }, message, sign) {
      const timestamp = secondsOf(message.now)
      const signature = secret === '' ? {} : { timestamp, sign: sign(`${timestamp}\n${secret}`, '') }
      const content = { ...signature, msg_type: 'text', content: { text: chatText(message) } }
      return { url, headers: JSON_TYPE, body: JSON.stringify(content) }
    },
  },
}

export interface Rejection {
  error: string
  /** Whether the receiver says that it objects to the content, and not that it is down or that the sender is unknown. */
  isForContent: boolean
}

const CONTENT_STATUSES = [400, 406, 413, 422, 451]
const REASON_CHARS_MAX = 200

/**
 * @param body undefined if it has not arrived, and then the status decides
 * @returns undefined if the message was accepted
 */
export function rejectionOf(format: NotifyFormat, status: number, body: string | undefined): Rejection | undefined {
  const rejection = (what: string, isForContent = false) => ({
    error: `the receiver responded with ${what}`,
    isForContent,
  })
  if (status >= 300 && status < 400) return rejection(`a redirect (${status}), which is not followed`)
  const isSuccess = status >= 200 && status < 300
  const hasContentStatus = CONTENT_STATUSES.includes(status)
  const { errorFields, contentCodes } = FORMATS[format]
  if (isSuccess && (errorFields === undefined || body === undefined)) return undefined
  const reply = parseObject(body ?? '')
  // Feishu's older responses have only this field.
  const code = errorFields && (reply[errorFields[0]] ?? reply.StatusCode)
  if (typeof code === 'number' && code !== 0) {
    const description = reply[errorFields![1]]
    const details = typeof description === 'string' ? `: ${description}` : ''
    const isForContent = status === 413 || ((isSuccess || hasContentStatus) && contentCodes?.includes(code))
    return rejection(`${isSuccess ? '' : `status ${status} and `}error ${code}${details}`, isForContent)
  }
  if (!isSuccess) return rejection(`status ${status}${reasonOf(reply, body ?? '')}`, hasContentStatus)
  return code === 0 ? undefined : { error: `the response is not one of ${format}`, isForContent: false }
}

/** Such as Slack's ": channel_is_archived". Leaves out a page, and a text in which a web server may repeat the URL. */
function reasonOf({ error, message }: Record<string, unknown>, body: string): string {
  const reason = ([error, message].find((each) => typeof each === 'string') ?? body).trim()
  return reason === '' || reason.length > REASON_CHARS_MAX || /[/%<=]/.test(reason) ? '' : `: ${reason}`
}

function parseObject(text: string): Record<string, unknown> {
  try {
    return JSON.parse(text) ?? {}
  } catch {
    return {}
  }
}

/** If not all events fit, the failures and removals are the ones that get a line. */
function chatText({ datacenter, events, isTest }: Message): string {
  const isBad = ({ Type, Status }: StoredEvent) =>
    Type === 'gap' ||
    Type === 'failover-started' ||
    Type.endsWith('-deregistered') ||
    (Type === 'health' && Status !== 'passing')
  const shown = new Set([...events.filter(isBad), ...events.filter((event) => !isBad(event))].slice(0, LINES_MAX))
  const others = new Map<string, number>()
  for (const event of events) {
    const action = actionOf(event)
    if (!shown.has(event)) others.set(action, (others.get(action) ?? 0) + 1)
  }
  const counts = [...others].map(([action, count]) => `${count} ${action}`).join(', ')
  return [
    `Proconsul ${isTest ? 'test ' : ''}in ${datacenter}:`,
    ...events.filter((event) => shown.has(event)).map((event) => lineOf(publicEvent(event))),
    ...(others.size > 0 ? [inert(`and ${events.length - shown.size} more (${counts}): see "consul history"`)] : []),
  ].join('\n')
}

function lineOf(event: HistoryEvent): string {
  const details = detailsOf(event)
  return inert(
    `${event.Time.replace(/\.\d+/, '')} ${subjectOf(event)}: ${actionOf(event)}${details && ` - ${details}`}`,
  )
}

const LOOKALIKES: Record<string, string> = { '<': '‹', '>': '›', '@': '＠', '[': '［', ']': '］', '*': '∗', '`': 'ˋ' }

/** One line in which no chat service finds a mention, a tag or a link with a label of its own. */
function inert(text: string): string {
  const line = escapeControls(text.replace(/\s+/g, ' ')).replace(/[<>@[\]*`]/g, (char) => LOOKALIKES[char]!)
  return (line.length > LINE_CHARS_MAX ? `${line.slice(0, LINE_CHARS_MAX)}…` : line).toWellFormed()
}
