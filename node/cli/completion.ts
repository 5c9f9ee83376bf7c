/**
 * `meshmq completion`: shell completion of commands, options, and names of queues, streams and services. The shell scripts
 * call the hidden command `completion words`, which reads the command definitions, so an installed script never
 * becomes outdated.
 */

import { type Argument, type Command, type Option, Argument as Positional } from 'commander'
import { counted } from '../../wire/counted.ts'
import { addSessionOptions, type SessionOptions, withClient } from './connect/connect.ts'
import { example, printLine } from './io/output.ts'

type Word = readonly [word: string, meaning: string]

/** Matches the help texts of the arguments and options whose value is a queue name. */
const OF_QUEUE = /^name of (the|the other|a) queue|<queue>|--queue </
const OF_STREAM = /^name of the (?:stream|store)/
const OF_SERVICE = /^topic of a service/
/** A topic without wildcards, and without characters that a shell would interpret. */
const PLAIN_TOPIC = /^[\p{L}\p{N}_.:/@-]+$/u
const QUEUES_MAX = 100
/** This wait is short, because the shell blocks meanwhile and the cluster may be unreachable. */
const NAMES_WAIT_MS = 1_000

const scripts = {
  bash: `_meshmq() {
  local word
  COMPREPLY=()
  while IFS=$'\\t' read -r word _; do
    COMPREPLY+=("$word")
  done < <(meshmq completion words -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _meshmq meshmq`,
  zsh: `#compdef meshmq
_meshmq() {
  local -a found
  local word meaning
  while IFS=$'\\t' read -r word meaning; do
    found+=("\${word//:/\\\\:}:$meaning")
  done < <(meshmq completion words -- "\${(@)words[2,CURRENT]}" 2>/dev/null)
  if (( \${#found} )); then _describe meshmq found; else _files; fi
}
if [[ $funcstack[1] = _meshmq ]]; then _meshmq "$@"; else compdef _meshmq meshmq; fi`,
  fish: `function __meshmq_words
  set -l before (commandline -opc)
  set -l current (commandline -ct)
  set -l found (meshmq completion words -- $before[2..-1] "$current" 2>/dev/null)
  if set -q found[1]
    printf '%s\\n' $found
  else
    __fish_complete_path "$current"
  end
end
complete -c meshmq -f -a '(__meshmq_words)'`,
} as const

export function addCompletionCommand(program: Command): void {
  const completion = program
    .command('completion')
    .description('print a script for shell completion of commands, options, and names of queues, streams and services')
    .addArgument(new Positional('<shell>', 'your shell').choices(Object.keys(scripts)))
    .action((shell: keyof typeof scripts) => printLine(scripts[shell]))
  completion.addHelpText(
    'after',
    `
Examples:
  $ echo 'eval "$(meshmq completion bash)"' >> ~/.bashrc
  $ echo 'eval "$(meshmq completion zsh)"' >> ~/.zshrc        # below the line with compinit
  $ meshmq completion fish > ~/.config/fish/completions/meshmq.fish`,
  )
  const words = completion
    .command('words', { hidden: true })
    .description('print the words that may follow')
    .argument('[words...]', 'the words typed so far, including the incomplete last one')
    .addHelpText('after', example('meshmq completion words -- queue pu'))
  addSessionOptions(words).action(async (typed: string[], options: SessionOptions) => {
    for (const [word, meaning] of await wordsAfter(program, typed, options)) await printLine(`${word}\t${meaning}`)
    // Exit at once, because the shell waits for this process, which may still be trying to connect.
    process.exit()
  })
}

async function wordsAfter(program: Command, typed: readonly string[], options: SessionOptions): Promise<Word[]> {
  const current = typed.at(-1) ?? ''
  let command = program
  let option: Option | undefined
  let operands = 0
  for (const word of typed.slice(0, -1)) {
    if (option !== undefined) option = undefined
    else if (word.startsWith('-')) {
      const known = command.options.find(({ long, short }) => long === word || short === word)
      if (known?.required || known?.optional) option = known
    } else {
      const next = operands === 0 ? command.commands.find((each) => namesOf(each).includes(word)) : undefined
      if (next === undefined) operands++
      else command = next
    }
  }
  const matches = ([word]: Word) => word.startsWith(current)
  if (option !== undefined) return (await valuesOf(option, current, options)).filter(matches)
  if (current.startsWith('-')) {
    return command.options
      .filter(({ hidden }) => !hidden)
      .map(({ long, short, description }): Word => [long ?? short!, description])
      .filter(matches)
  }
  const commands = operands === 0 ? command.createHelp().visibleCommands(command) : []
  if (commands.length > 0) return commands.map((each): Word => [each.name(), each.description()]).filter(matches)
  const { registeredArguments } = command
  const argument = registeredArguments[operands] ?? registeredArguments.findLast(({ variadic }) => variadic)
  return argument === undefined ? [] : (await valuesOf(argument, current, options)).filter(matches)
}

function namesOf(command: Command): string[] {
  return [command.name(), ...command.aliases()]
}

/** Returns the candidates for the value of an argument or option. With none, the shell completes file names. */
async function valuesOf(value: Argument | Option, typed: string, options: SessionOptions): Promise<Word[]> {
  if (value.argChoices !== undefined) return value.argChoices.map((choice): Word => [choice, ''])
  const helpText = 'flags' in value ? `${value.description} ${value.flags}` : value.description
  if (OF_STREAM.test(helpText)) return unlessLate(streamNames(options))
  if (OF_SERVICE.test(helpText)) return unlessLate(topicsWith(typed, options))
  return OF_QUEUE.test(helpText) ? unlessLate(queuesWith(typed, options)) : []
}

async function queuesWith(typed: string, options: SessionOptions): Promise<Word[]> {
  const page = await withClient(options, (client) => client.admin.queuePage({ search: typed, limit: QUEUES_MAX }))
  return page.queues.map(({ queue, ready }): Word => [queue, `${ready} ready`])
}

/** Asks only for the topics below the words typed so far, since the user may not be allowed to list others. */
async function topicsWith(typed: string, options: SessionOptions): Promise<Word[]> {
  const responders = await withClient(options, (client) => client.responders(typed.replace(/[^.]*$/, '#')))
  const topics = new Set(responders.flatMap(({ topics }) => topics.filter((topic) => PLAIN_TOPIC.test(topic))))
  return [...topics].sort().map((topic): Word => [topic, ''])
}

async function streamNames(options: SessionOptions): Promise<Word[]> {
  const streams = await withClient(options, (client) => client.admin.streams())
  return streams.map(({ stream, messages }): Word => [stream, counted(messages, 'message')])
}

async function unlessLate(query: Promise<Word[]>): Promise<Word[]> {
  let timer: NodeJS.Timeout | undefined
  const tooLate = new Promise<Word[]>((resolve) => {
    timer = setTimeout(() => resolve([]), NAMES_WAIT_MS)
  })
  const words = await Promise.race([query, tooLate])
  clearTimeout(timer)
  return words
}
