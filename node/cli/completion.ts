/**
 * `meshmq completion`: makes shells complete commands, options and names of queues. The scripts for the shells ask the
 * hidden command `completion words`, which reads the definitions of the commands themselves. So they never get old.
 */
import { type Argument, type Command, type Option, Argument as Positional } from 'commander'
import { addSessionOptions, type SessionOptions, withClient } from './connect/connect.ts'
import { example, printLine } from './io/output.ts'

/** A word, and what it means. */
type Word = readonly [word: string, meaning: string]

/** How arguments and options whose values are names of queues are described. */
const OF_QUEUE = /^name of (the|the other|a) queue|<queue>|--queue </
/** Nobody reads longer lists. */
const QUEUES_MAX = 100
/** A person has just pressed a key, and a cluster may be away. */
const QUEUES_WAIT_MS = 1_000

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
    .description('print a script that makes your shell complete commands, options and names of queues')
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
    .argument('[words...]', 'what is typed already, and the word that is being typed')
    .addHelpText('after', example('meshmq completion words -- queue pu'))
  addSessionOptions(words).action(async (typed: string[], options: SessionOptions) => {
    for (const [word, meaning] of await wordsAfter(program, typed, options)) await printLine(`${word}\t${meaning}`)
    // The shell waits for this process, which may still be looking for its cluster.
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
  const fits = ([word]: Word) => word.startsWith(current)
  if (option !== undefined) return (await valuesOf(option, current, options)).filter(fits)
  if (current.startsWith('-')) {
    return command.options
      .filter(({ hidden }) => !hidden)
      .map(({ long, short, description }): Word => [long ?? short!, description])
      .filter(fits)
  }
  const commands = operands === 0 ? command.createHelp().visibleCommands(command) : []
  if (commands.length > 0) return commands.map((each): Word => [each.name(), each.description()]).filter(fits)
  const { registeredArguments } = command
  const argument = registeredArguments[operands] ?? registeredArguments.findLast(({ variadic }) => variadic)
  return argument === undefined ? [] : (await valuesOf(argument, current, options)).filter(fits)
}

function namesOf(command: Command): string[] {
  return [command.name(), ...command.aliases()]
}

/** Without words the shell completes names of files. */
async function valuesOf(value: Argument | Option, typed: string, options: SessionOptions): Promise<Word[]> {
  if (value.argChoices !== undefined) return value.argChoices.map((choice): Word => [choice, ''])
  const told = 'flags' in value ? `${value.description} ${value.flags}` : value.description
  return OF_QUEUE.test(told) ? queuesWith(typed, options) : []
}

async function queuesWith(typed: string, options: SessionOptions): Promise<Word[]> {
  const asking = withClient(options, (client) => client.admin.queuePage({ search: typed, limit: QUEUES_MAX }))
  let timer: NodeJS.Timeout | undefined
  const tooLate = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), QUEUES_WAIT_MS)
  })
  const page = await Promise.race([asking, tooLate])
  clearTimeout(timer)
  return (page?.queues ?? []).map(({ queue, ready }): Word => [queue, `${ready} ready`])
}
