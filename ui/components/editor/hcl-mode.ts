/** Highlighting of HCL. */
import type { StreamParser } from '@codemirror/language'

interface HclState {
  inComment: boolean
  /** Terminator of the current heredoc. */
  end: string | undefined
}

export const hcl: StreamParser<HclState> = {
  startState: () => ({ inComment: false, end: undefined }),
  token(stream, state) {
    if (state.end !== undefined) {
      const line = stream.match(/.*/) as RegExpMatchArray
      if (line[0].trim() === state.end) state.end = undefined
      return 'string'
    }
    if (state.inComment || stream.match('/*')) {
      state.inComment = !stream.match(/.*?\*\//)
      if (state.inComment) stream.skipToEnd()
      return 'comment'
    }
    if (stream.eatSpace()) return null
    if (stream.match(/#.*|\/\/.*/)) return 'comment'
    const here = stream.match(/<<-?(\w+)/) as RegExpMatchArray | null
    if (here !== null) {
      state.end = here[1]
      return 'string'
    }
    if (stream.match(/"(?:\\.|[^"\\])*"?/)) return stream.match(/\s*[={]/, false) ? 'propertyName' : 'string'
    if (stream.match(/-?\d[\w.]*/)) return 'number'
    if (stream.match(/(?:true|false|null)\b/)) return 'bool'
    if (stream.match(/[\w.-]+/)) return 'propertyName'
    stream.next()
    return null
  },
}
