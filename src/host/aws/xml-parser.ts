/**
 * Parses XML with the AWS SDK's parser. That one is synchronous, and a listing of EC2 instances can have megabytes, so
 * a large document is parsed one list item at a time.
 */
import { setImmediate as nextTick } from 'node:timers/promises'
import { parseXML } from '@aws-sdk/xml-builder'
import { type Xml, xmlList } from './xml.ts'

/** The amount of text to parse in one event loop tick. */
const SLICE_LENGTH = 16_384

/** @returns the document, whose only child is the root element; undefined if it is malformed */
export async function parseXml(text: string, sliceLength = SLICE_LENGTH): Promise<Xml | undefined> {
  // AWS sends no DTD.
  if (/<!DOCTYPE/i.test(text)) return undefined
  try {
    return text.length <= sliceLength ? (parseXML(text) as Xml) : await parseInSlices(text, sliceLength)
  } catch {
    return undefined
  }
}

/** Parses each `item` element, innermost first, and leaves only its index in the text of its parent. */
async function parseInSlices(text: string, sliceLength: number): Promise<Xml> {
  const items: Xml[] = []
  const withItems = (element: Xml): Xml => {
    if (typeof element === 'string') return element
    const children = Object.keys(element).map((name) => {
      const all = xmlList(element, name).map((child) => {
        if (name !== 'item' || typeof child !== 'string') return withItems(child)
        return child === '' ? '' : (items[Number(child)] ?? '')
      })
      return [name, all.length === 1 ? all[0] : all]
    })
    return Object.fromEntries(children)
  }
  /** The text so far of the document and of each open item. */
  const open = ['']
  let from = 0
  let sliceEnd = sliceLength
  for (const { 0: tag, index } of text.matchAll(/<\/?item>/g)) {
    const content = open.pop()! + text.slice(from, index)
    from = index + tag.length
    if (tag === '<item>') open.push(content, '')
    else {
      if (open.length === 0) throw new Error('unbalanced item')
      const { parsed } = parseXML(`<parsed>${content}</parsed>`) as { parsed: Xml }
      open.push(`${open.pop()}<item>${items.push(withItems(parsed)) - 1}</item>`)
    }
    if (from < sliceEnd) continue
    await nextTick()
    sliceEnd = from + sliceLength
  }
  if (open.length !== 1) throw new Error('unbalanced item')
  return withItems(parseXML(open[0] + text.slice(from)) as Xml)
}
