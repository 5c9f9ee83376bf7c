/**
 * Reads the public API from the types and doc comments, with the TypeScript compiler. The result also has the types
 * that public signatures mention but no entry point exports, such as the type of a nested option.
 */
import ts from 'typescript'

/** A function, method or property. */
export interface Member {
  readonly name: string
  /** The type of a property, or one signature for each overload. */
  readonly code: readonly string[]
  readonly comment: string
}

export interface Declaration extends Member {
  readonly kind: 'function' | 'class' | 'type'
  readonly isExported: boolean
  readonly properties: readonly Member[]
  readonly methods: readonly Member[]
  /** The names of the members that are described at another type, by the name of that type. */
  readonly inherited: ReadonlyMap<string, readonly string[]>
}

/** Returns the declarations of each entry point. A type is listed once, with the first entry point that uses it. */
export function readDeclarations(entryPoints: readonly string[], options: ts.CompilerOptions): Declaration[][] {
  const program = ts.createProgram(entryPoints, options)
  const reader = new DeclarationReader(program)
  return entryPoints.map((file) => {
    const source = program.getSourceFile(file)
    if (source === undefined) throw new Error(`the entry point ${file} does not exist`)
    return reader.readModule(source)
  })
}

class DeclarationReader {
  readonly #program: ts.Program
  readonly #checker: ts.TypeChecker
  readonly #printer = ts.createPrinter({ removeComments: true })
  /** The name under which each symbol is exported, which may differ from its name in the source. */
  readonly #publicNames = new Map<ts.Symbol, string>()
  /** The name of the type at which each member is described. */
  readonly #homes = new Map<ts.Node, string>()
  readonly #listed = new Set<ts.Symbol>()
  /** Types that the printed code mentions. Grows while it is iterated. */
  readonly #mentioned = new Set<ts.Symbol>()

  constructor(program: ts.Program) {
    this.#program = program
    this.#checker = program.getTypeChecker()
  }

  readModule(source: ts.SourceFile): Declaration[] {
    const declarations: Declaration[] = []
    const exports = this.#checker.getExportsOfModule(this.#checker.getSymbolAtLocation(source)!)
    for (const exported of exports) this.#publicNames.set(this.#resolve(exported), exported.name)
    // The smallest type that inherits a member is the closest to its internal base, and so describes it.
    const sizeOf = (each: ts.Symbol) =>
      this.#checker.getDeclaredTypeOfSymbol(this.#resolve(each)).getProperties().length
    for (const exported of exports.toSorted((a, b) => sizeOf(a) - sizeOf(b))) {
      const symbol = this.#resolve(exported)
      if (!this.#listed.has(symbol)) declarations.push(this.#read(symbol, exported))
    }
    for (const symbol of this.#mentioned) {
      if (!this.#listed.has(symbol)) declarations.push(this.#read(symbol, undefined))
    }
    return declarations.sort((a, b) => a.name.localeCompare(b.name, 'en'))
  }

  #read(symbol: ts.Symbol, exported: ts.Symbol | undefined): Declaration {
    const { name } = exported ?? symbol
    const isExported = exported !== undefined
    this.#listed.add(symbol)
    const node = symbol.declarations![0]!
    const common = {
      name,
      isExported,
      comment: this.#commentOf(symbol),
      properties: [],
      methods: [],
      inherited: new Map(),
    }
    if (ts.isFunctionDeclaration(node)) return { ...common, ...this.#readMethod(symbol, name), kind: 'function' }
    const type = this.#checker.getDeclaredTypeOfSymbol(symbol)
    const head = name + this.#printTypeParameters(node as ts.InterfaceDeclaration)
    if (ts.isTypeAliasDeclaration(node) && !ts.isTypeLiteralNode(node.type)) {
      return { ...common, kind: 'type', code: [`type ${head} = ${this.#printAlias(node, type)}`.replace(' \n', '\n')] }
    }
    const isClass = ts.isClassDeclaration(node)
    // Users cannot reach the constructor or the static members of a class that is exported as a type only.
    const isValue = isClass && isExported && !exported.declarations!.some(ts.isTypeOnlyExportDeclaration)
    const statics = isValue ? this.#checker.getTypeOfSymbol(symbol).getProperties() : []
    const all = [...statics, ...type.getProperties()].filter(({ declarations }) => this.#isPublic(declarations?.[0]))
    const members: ts.Symbol[] = []
    const inherited = new Map<string, string[]>()
    for (const member of all) {
      const home = this.#homeOf(member, name)
      if (home === name) members.push(member)
      else inherited.set(home, [...(inherited.get(home) ?? []), nameOf(member)])
    }
    const isMethod = (member: ts.Symbol) => (member.flags & ts.SymbolFlags.Method) !== 0
    const constructors = isValue ? node.members.filter(ts.isConstructorDeclaration) : []
    const code = constructors
      .filter((each) => this.#isPublic(each))
      .map((each) => this.#printSignature(`new ${name}`, each))
    return {
      ...common,
      kind: isClass ? 'class' : 'type',
      code: head === name ? code : [`${isClass ? 'class' : 'interface'} ${head}`, ...code],
      properties: members.filter((member) => !isMethod(member)).map((member) => this.#readProperty(member)),
      methods: members.filter(isMethod).map((member) => this.#readMethod(member, nameOf(member))),
      inherited,
    }
  }

  /**
   * The name of the type that describes a member of the type `name`: the exported type that declares it, or else the
   * first type that has inherited it. A type that changes whether the member is optional describes it itself.
   */
  #homeOf(member: ts.Symbol, name: string): string {
    const node = member.declarations![0]!
    const original = this.#checker.getSymbolAtLocation(ts.getNameOfDeclaration(node)!) ?? member
    if ((original.flags ^ member.flags) & ts.SymbolFlags.Optional) return name
    const baseName = ts.getNameOfDeclaration(node.parent as ts.Declaration)
    const base = baseName && this.#checker.getSymbolAtLocation(baseName)
    const home = (base && this.#publicNames.get(base)) ?? this.#homes.get(node) ?? name
    this.#homes.set(node, home)
    return home
  }

  #readProperty(symbol: ts.Symbol): Member {
    const { type } = symbol.declarations![0] as ts.PropertyDeclaration
    const code = type ? this.#print(type) : this.#checker.typeToString(this.#checker.getTypeOfSymbol(symbol))
    const isOptional = (symbol.flags & ts.SymbolFlags.Optional) !== 0
    return {
      name: nameOf(symbol) + (isOptional ? '?' : ''),
      code: [isOptional ? code.replaceAll(' | undefined', '') : code],
      comment: this.#commentOf(symbol),
    }
  }

  #readMethod(symbol: ts.Symbol, name: string): Member {
    const nodes = symbol.declarations as ts.MethodDeclaration[]
    // The implementation of an overloaded function is not part of the API.
    const overloads = nodes.length > 1 ? nodes.filter(({ body }) => body === undefined) : nodes
    const prefix = ts.getCombinedModifierFlags(nodes[0]!) & ts.ModifierFlags.Static ? 'static ' : ''
    const code = overloads.map((node) => this.#printSignature(prefix + name, node))
    return { name, code, comment: this.#commentOf(symbol) }
  }

  #printSignature(name: string, node: ts.SignatureDeclaration): string {
    const parameters = node.parameters.map((parameter) => {
      const label = ts.isIdentifier(parameter.name) ? parameter.name.text : 'options'
      const mark = parameter.questionToken || parameter.initializer ? '?' : ''
      const type = parameter.type
        ? this.#print(parameter.type)
        : this.#checker.typeToString(this.#checker.getTypeAtLocation(parameter))
      return `${parameter.dotDotDotToken ? '...' : ''}${label}${mark}: ${type}`
    })
    const result = node.type ? `: ${this.#print(node.type)}` : ''
    return `${name}${this.#printTypeParameters(node)}(${parameters.join(', ')})${result}`
  }

  #printTypeParameters({ typeParameters }: { typeParameters?: readonly ts.TypeParameterDeclaration[] }): string {
    return typeParameters ? `<${typeParameters.map((each) => this.#print(each)).join(', ')}>` : ''
  }

  /** Spells out a union of strings, since its definition is often `keyof typeof` a table that users cannot see. */
  #printAlias(node: ts.TypeAliasDeclaration, type: ts.Type): string {
    if (!type.isUnion() || !type.types.every((each) => each.isStringLiteral())) {
      // The source text keeps the comments on the variants of a union.
      const text = node.type.getText()
      return this.#resolveNames(node.type, text.startsWith('|') ? `\n  ${text}` : text)
    }
    return type.types
      .map(({ value }) => `'${value}'`)
      .sort()
      .join(' | ')
  }

  /** Prints on one line, without comments. */
  #print(node: ts.Node): string {
    const text = this.#printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile())
    return this.#resolveNames(node, text.replaceAll(/\s+/g, ' ').replaceAll('; }', ' }'))
  }

  /** Records the types that `node` mentions, and returns its `text` with their public names and without `readonly`. */
  #resolveNames(node: ts.Node, text: string): string {
    let result = text.replaceAll('readonly ', '')
    if (ts.isTypeReferenceNode(node)) {
      const symbol = this.#resolve(this.#checker.getSymbolAtLocation(node.typeName)!)
      const isNamedType = (symbol.flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.TypeAlias)) !== 0
      if (isNamedType && this.#isPublic(symbol.declarations?.[0])) this.#mentioned.add(symbol)
      const name = this.#publicNames.get(symbol)
      if (name !== undefined) result = result.replaceAll(new RegExp(`\\b${node.typeName.getText()}\\b`, 'g'), name)
    }
    ts.forEachChild(node, (child) => {
      result = this.#resolveNames(child, result)
    })
    return result
  }

  #commentOf(symbol: ts.Symbol): string {
    const source = ts.displayPartsToString(symbol.getDocumentationComment(this.#checker))
    const text = source.replaceAll(/\{@link\s+([^}]*?)\s*\}/g, '`$1`')
    const deprecated = symbol.getJsDocTags(this.#checker).find(({ name }) => name === 'deprecated')
    return deprecated ? `**Deprecated.** ${ts.displayPartsToString(deprecated.text)} ${text}`.trim() : text
  }

  /** False for private members, overrides such as an error's `name`, and declarations outside this package. */
  #isPublic(node: ts.Declaration | undefined): boolean {
    if (node === undefined) return false
    const source = node.getSourceFile()
    if (source.isDeclarationFile || this.#program.isSourceFileFromExternalLibrary(source)) return false
    const name = ts.getNameOfDeclaration(node)
    if (name !== undefined && ts.isPrivateIdentifier(name)) return false
    const hidden = ts.ModifierFlags.NonPublicAccessibilityModifier | ts.ModifierFlags.Override
    return (ts.getCombinedModifierFlags(node) & hidden) === 0
  }

  #resolve(symbol: ts.Symbol): ts.Symbol {
    return symbol.flags & ts.SymbolFlags.Alias ? this.#checker.getAliasedSymbol(symbol) : symbol
  }
}

/** The name as the source has it. The compiler's own name for `[Symbol.asyncDispose]` is not readable. */
function nameOf(member: ts.Symbol): string {
  return ts.getNameOfDeclaration(member.declarations![0])!.getText()
}
