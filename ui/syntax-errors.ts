/** Syntax checks for YAML and HCL. Loaded on first use, because the parsers are large. */
import { parseDocument } from 'yaml'
import { parseHcl } from '../src/base/hcl/hcl.ts'

export function yamlError(text: string): string | undefined {
  return parseDocument(text, { prettyErrors: true }).errors[0]?.message.split('\n')[0]
}

export function hclError(text: string): string | undefined {
  try {
    parseHcl(text)
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}
