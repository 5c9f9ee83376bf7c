/**
 * Rewrites the Lua interpreter so that it is deterministic and bounded (ADR 65): it counts its work, limits its call
 * depth and its C stack, has one NaN and a fixed memory, and imports only the functions of node/redis-keyspace/lua/vm.ts.
 */
import { assemble, EMPTY, F64, I32, opcodes, Reader, sized, unsigned, vector } from './binary.js'
import { listPatches } from './patches.js'

const Section = { type: 1, import: 2, function: 3, table: 4, memory: 5, global: 6, export: 7, element: 9, code: 10 }
/** The input has the globals 0 to 3. `units` and `frames` count down. Unlike memory, no faulty store can reach them. */
const Global = { stackPointer: 0, units: 4, frames: 5, stackLow: 6 }
/** The argument of the import `stop`. */
const Stop = { units: 0, depth: 1, memory: 2 }
/** The interpreter never grows its memory. The host does so before the start, for a long attempt (ADR 67). */
const MEMORY_PAGES = { min: 1024, max: 16_384 }
/** The C stack grows down from 4,224,576, so it has about 1 MiB. The host uses the space below. */
const STACK_LIMIT = 3 * 1024 * 1024
/** The function table gets this many entries at its end that call the import `host`. */
const HOST_FUNCTIONS = 64
/** The NaN that x86 produces, which Redis prints as `-nan`. */
const NAN_BITS = -(2n ** 51n)

/** The new imports, with their parameters and results. They shift the numbers of all other functions. */
const imports = [
  ['stop', [I32], []],
  ['protect', [I32, I32, I32], []],
  ['unwind', [], []],
  ['host', [I32, I32], [I32]],
  ['parseUnsigned', [I32], [F64]],
]

const callImport = (name) => `call ${imports.findIndex((each) => each[0] === name)}`
const stop = (reason) => `i32.const ${reason}; ${callImport('stop')}; unreachable`
const countDown = (global, amount, reason) => `global.get ${global}; ${amount}; i32.sub; global.set ${global}
  global.get ${global}; i32.const 0; i32.lt_s; if; ${stop(reason)}; end`
const spend = (amount) => countDown(Global.units, amount, Stop.units)

/** The input's imports become functions with these bodies. All others, which serve files and clocks, trap. */
const formerImports = {
  invoke_vii: `local.get 0; local.get 1; local.get 2; ${callImport('protect')}`,
  _emscripten_throw_longjmp: callImport('unwind'),
  emscripten_resize_heap: stop(Stop.memory),
  emscripten_memcpy_js: `${spend('local.get 2; i32.const 4; i32.shr_u')}
    local.get 0; local.get 1; local.get 2; memory.copy`,
  environ_sizes_get: 'i32.const 1',
}

export function rewrite(input) {
  const module = parse(input)
  const call = (target) => {
    if (typeof target === 'number') return `call ${target + imports.length}`
    const exported = module.exports.find(({ name }) => name === target)
    return exported === undefined ? callImport(target) : `call ${exported.index}`
  }
  for (const patch of listPatches(call)) applyPatch(module.functions[patch.in], patch)
  for (const each of module.functions) if (!each.wasImported) instrument(each, module.types[each.type])
  addHostInterface(module)
  return Buffer.concat([input.subarray(0, 8), encode(module)])
}

/** Returns the module with the new numbers of its functions, and with a body for each import. */
function parse(input) {
  const sections = new Map()
  for (const reader = new Reader(input.subarray(8)); !reader.isDone;) sections.set(reader.number(), reader.sized())
  const read = (id, readItem) => new Reader(sections.get(id)).vector(readItem)
  const readExpression = (reader) => [reader.instruction(), reader.instruction()]
  const types = read(Section.type, (reader) => {
    reader.take(1)
    return { parameters: [...reader.sized()], results: [...reader.sized()] }
  })
  const imported = read(Section.import, (reader) => {
    const [, name, , type] = [reader.sized(), reader.sized(), reader.take(1), reader.number()]
    return { type, locals: [], code: assemble(formerImports[name] ?? 'unreachable'), wasImported: true }
  })
  const functionTypes = read(Section.function, (reader) => reader.number())
  const defined = read(Section.code, (reader) => ({ type: functionTypes.shift(), ...parseBody(reader.sized()) }))
  const exports = read(Section.export, (reader) => {
    const [name, kind, index] = [reader.sized().toString(), reader.number(), reader.number()]
    return { name, kind, index: kind === 0 ? index + imports.length : index }
  })
  const [table] = read(Section.element, (reader) => {
    reader.take(1)
    readExpression(reader)
    return reader.vector(() => reader.number() + imports.length)
  })
  const globals = read(Section.global, (reader) => [...reader.take(2), readExpression(reader)])
  return { sections, types, functions: [...imported, ...defined], exports, table, globals }
}

function parseBody(bytes) {
  const reader = new Reader(bytes)
  const locals = reader.vector(() => Array(reader.number()).fill(reader.number())).flat()
  const code = []
  while (!reader.isDone) {
    const each = reader.instruction()
    const isCall = each[0] === opcodes.call
    code.push(isCall ? [opcodes.call, ...unsigned(new Reader(each.slice(1)).number() + imports.length)] : each)
  }
  // `encode` adds the last `end` again.
  return { locals, code: code.slice(0, -1) }
}

function applyPatch({ code }, { prefix, from, to, count = 1 }) {
  if (prefix !== undefined) return void code.unshift(...assemble(prefix))
  const wanted = assemble(from)
  const places = [...code.keys()].filter((at) => wanted.every((each, i) => `${each}` === `${code[at + i]}`))
  if (places.length !== count) throw new Error(`'${from}' occurs ${places.length} times instead of ${count}`)
  for (const at of places.reverse()) code.splice(at, wanted.length, ...assemble(to))
}

function instrument(body, { parameters, results }) {
  const float = parameters.length + body.locals.push(F64) - 1
  const canonicalNan = assemble(`local.tee ${float}; i64.const ${NAN_BITS}; f64.reinterpret_i64
    local.get ${float}; local.get ${float}; f64.eq; select`)
  const checkStack = assemble(`global.get ${Global.stackPointer}; global.get ${Global.stackLow}; i32.lt_s
    if; global.get ${Global.stackPointer}; global.set ${Global.stackLow}
      global.get ${Global.stackPointer}; i32.const ${STACK_LIMIT}; i32.lt_s; if; ${stop(Stop.depth)}; end
    end`)
  const spendOne = assemble(spend('i32.const 1'))
  // Multiplying or dividing subnormal numbers takes more than 100 cycles.
  const spendProduct = assemble(spend('i32.const 4'))
  // A function without calls adds only one frame, so its depth needs no check.
  const hasCalls = body.code.some(([opcode]) => opcode === opcodes.call || opcode === opcodes.call_indirect)
  const enter = assemble(hasCalls ? countDown(Global.frames, 'i32.const 1', Stop.depth) : '')
  const leave = assemble(
    hasCalls ? `global.get ${Global.frames}; i32.const 1; i32.add; global.set ${Global.frames}` : '',
  )
  const code = body.code.map((each) => {
    const [opcode, operand] = each
    if (opcode === opcodes.loop) return [each, spendOne]
    if (opcode === opcodes.return) return [leave, each]
    if (opcode === opcodes['global.set'] && operand === Global.stackPointer) return [each, checkStack]
    if (opcode === opcodes['f64.mul'] || opcode === opcodes['f64.div']) return [spendProduct, each, canonicalNan]
    return opcode >= opcodes['f64.ceil'] && opcode <= opcodes['f64.max'] ? [each, canonicalNan] : each
  })
  // The block catches the branches to the function's end.
  body.code = [spendOne, enter, opcodes.block, results[0] ?? EMPTY, code, opcodes.end, leave]
}

function typeOf({ types }, parameters, results) {
  const index = types.findIndex(
    (type) => `${type.parameters}` === `${parameters}` && `${type.results}` === `${results}`,
  )
  return index >= 0 ? index : types.push({ parameters, results }) - 1
}

function addHostInterface(module) {
  const add = (parameters, results, text) =>
    imports.length -
    1 +
    module.functions.push({ type: typeOf(module, parameters, results), locals: [], code: assemble(text) })
  const addExport = (name, ...definition) => module.exports.push({ name, kind: 0, index: add(...definition) })
  for (let id = 0; id < HOST_FUNCTIONS; id++)
    module.table.push(add([I32], [I32], `local.get 0; i32.const ${id}; ${callImport('host')}`))
  // JavaScript calls an accessor faster than it reads an exported global.
  for (const name of Object.keys(Global)) {
    module.globals[Global[name]] ??= [I32, 1, assemble('i32.const 0; end')]
    addExport(`get_${name}`, [], [I32], `global.get ${Global[name]}`)
    addExport(`set_${name}`, [I32], [], `local.get 0; global.set ${Global[name]}`)
  }
  addExport('spend', [I32], [], spend('local.get 0'))
  const type = typeOf(module, [I32, I32], [])
  addExport('invoke', [I32, I32, I32], [], `local.get 1; local.get 2; local.get 0; call_indirect ${type} 0`)
}

function encode(module) {
  const { types, functions, exports, table, globals } = module
  const text = (name) => sized(Buffer.from(name))
  const fixedSize = (size) => [1, unsigned(size), unsigned(size)]
  const changed = {
    [Section.import]: imports.map(([name, ...type]) => [text('env'), text(name), 0, unsigned(typeOf(module, ...type))]),
    [Section.type]: types.map(({ parameters, results }) => [0x60, vector(parameters), vector(results)]),
    [Section.function]: functions.map(({ type }) => unsigned(type)),
    [Section.table]: [[0x70, fixedSize(table.length + 1)]],
    [Section.memory]: [[1, unsigned(MEMORY_PAGES.min), unsigned(MEMORY_PAGES.max)]],
    [Section.global]: globals,
    [Section.export]: exports.map(({ name, kind, index }) => [text(name), kind, unsigned(index)]),
    [Section.element]: [[0, assemble('i32.const 1; end'), vector(table.map(unsigned))]],
    [Section.code]: functions.map(({ locals, code }) =>
      sized([vector(locals.map((type) => [1, type])), code, opcodes.end]),
    ),
  }
  const sections = [...module.sections].map(([id, bytes]) => [id, sized(id in changed ? vector(changed[id]) : bytes)])
  return Buffer.from(sections.flat(Infinity))
}
