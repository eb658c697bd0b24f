/**
 * The JavaScript that sandbox.ts loads into QuickJS beside users' map, reduce, filter and validation functions. It
 * provides CouchDB's globals (`emit`, `sum`, `log`, `isArray`, `toJSON`, `require`), and calls a function for many
 * documents at once, because every text that enters or leaves the sandbox costs time.
 *
 * The code is a text, for the engine in the sandbox. It saves the built-in functions that it needs before users' code runs,
 * because that code may replace them. The host treats every returned text like any other untrusted input.
 */
export const sandboxHarnessSource = String.raw`(function (localize) {
  'use strict';
  const { parse, stringify } = JSON;
  const { freeze, keys } = Object;
  const { isArray } = Array;
  const { apply } = Reflect;
  // A limit was reached: that is for the host to tell.
  const { InternalError } = globalThis;
  const evaluate = eval;
  const functions = [];
  const modules = {};
  let library = {};
  let rows = '';
  let rowCount = 0;

  const text = (value) => {
    const written = stringify(value);
    return written === undefined ? 'null' : written;
  };

  const frozen = (value) => {
    if (typeof value !== 'object' || value === null) return value;
    freeze(value);
    const names = keys(value);
    for (let at = 0; at < names.length; at++) frozen(value[names[at]]);
    return value;
  };

  const reasonOf = (error) => {
    try {
      if (typeof error === 'object' && error !== null && 'message' in error) return error.name + ': ' + error.message;
      return typeof error === 'string' ? error : text(error);
    } catch (_) {
      return 'an error that cannot be shown';
    }
  };

  // A module names others from where it stands: './b' beside it, '../c' above, anything else from the top of the design document.
  const find = (path, from) => {
    const way = path[0] === '.' ? from.slice(0, -1) : [];
    for (const name of path.split('/')) {
      if (name === '..') way.pop();
      else if (name !== '.') way.push(name);
    }
    let found = library;
    for (const name of way) {
      if (typeof found !== 'object' || found === null || !(name in found))
        throw new Error('Module ' + way.join('/') + ' does not exist.');
      found = found[name];
    }
    if (typeof found !== 'string') throw new Error('Module ' + way.join('/') + ' is no text.');
    return { way, source: found };
  };

  const requireFrom = (from) => (path) => {
    const { way, source } = find(String(path), from);
    const name = way.join('/');
    if (name in modules) return modules[name].exports;
    const module = { id: name, exports: {} };
    modules[name] = module;
    try {
      evaluate('(function (module, exports, require) {' + source + '\n})')(module, module.exports, requireFrom(way));
    } catch (error) {
      delete modules[name];
      throw error;
    }
    return module.exports;
  };

  const functionHead = /(?<![\w$.])function(?:\s+([\w$\u0080-\uffff]+))?(?=\s*\()/g;

  // The functions that a source declares at its top level. Each text that looks like the head of a function gets a name of its
  // own. The engine hoists only real declarations, so their names are defined before any of the source has run.
  const declaredIn = (source) => {
    const heads = [];
    const renamed = source.replace(functionHead, (_, name, at) => {
      heads.push({ at, name });
      return 'function $at' + at;
    });
    const types = evaluate('(function () { return [' + heads.map(({ at }) => 'typeof $at' + at) + '];' + renamed + '\n})')();
    return heads.filter((_, place) => types[place] === 'function');
  };

  // Gives the value of a program's last statement. Other functions of the design document do not see its variables.
  const run = evaluate('(function () { return eval(arguments[0]); })');

  // As in CouchDB, a source may have helpers and variables beside its function, which is declared without a name.
  const functionOfProgram = (source) => {
    const declared = declaredIn(source);
    const main = declared.findLast(({ name }) => name === undefined);
    if (main !== undefined) {
      const end = main.at + 'function'.length;
      return run(source.slice(0, end) + ' $main' + source.slice(end) + '\n;$main');
    }
    const value = run(source);
    return typeof value === 'function' || declared.length === 0 ? value : run(source + '\n;' + declared.at(-1).name);
  };

  const functionOf = (source) => {
    let expression = source.trim();
    while (expression.endsWith(';')) expression = expression.slice(0, -1).trimEnd();
    try {
      const value = evaluate('(' + expression + '\n)');
      if (typeof value === 'function') return value;
    } catch (error) {
      // A mistake in the source shows again when it is read as a program.
      if (error instanceof InternalError) throw error;
    }
    return functionOfProgram(source);
  };

  globalThis.emit = (key, value) => {
    rows += (rows === '' ? '[' : ',[') + text(key) + ',' + text(value) + ']';
    rowCount += 1;
  };
  globalThis.sum = (values) => {
    let total = 0;
    for (let at = 0; at < values.length; at++) total += values[at];
    return total;
  };
  globalThis.log = () => undefined;
  globalThis.isArray = isArray;
  globalThis.toJSON = text;
  globalThis.require = requireFrom([]);

  return {
    use(libraryText) {
      library = parse(libraryText);
    },

    supplement(code) {
      evaluate(code)(localize);
    },

    // Gives the function's number.
    compile(source) {
      const compiled = functionOf(source);
      if (typeof compiled !== 'function') throw new SyntaxError('it is no function');
      functions[functions.length] = compiled;
      return functions.length - 1;
    },

    // Gives the rows of each document, or the reason why it has none.
    map(number, documentsText, rowsMax, lengthMax) {
      const documents = parse(documentsText);
      let answer = '';
      for (let at = 0; at < documents.length; at++) {
        rows = '';
        rowCount = 0;
        let told;
        try {
          functions[number](frozen(documents[at]));
          if (rowCount > rowsMax) told = text({ error: 'it emits ' + rowCount + ' rows' });
          else if (rows.length > lengthMax) told = text({ error: 'it emits more than ' + lengthMax + ' characters' });
          else told = '[' + rows + ']';
        } catch (error) {
          told = text({ error: reasonOf(error) });
        }
        answer += (at === 0 ? '' : ',') + told;
      }
      rows = '';
      return '[' + answer + ']';
    },

    reduce(number, keysText, valuesText, isRereduce) {
      return text(functions[number](parse(keysText), parse(valuesText), isRereduce));
    },

    // Gives nothing if the write is accepted, the thrown object if it is refused, or an array with the reason if the function
    // failed. The function may change its documents, because no other code uses them.
    validate(number, argumentsText) {
      try {
        apply(functions[number], library, parse(argumentsText));
        return '';
      } catch (error) {
        if (error instanceof InternalError) throw error;
        if (typeof error === 'string') return text({ error });
        if (typeof error === 'object' && error !== null && !('stack' in error) && keys(error).length === 1)
          return text(error);
        return text([reasonOf(error)]);
      }
    },

    // Whether each document passes, or for which one it could not be told, and why.
    filter(number, documentsText, requestText) {
      const documents = parse(documentsText);
      const request = parse(requestText);
      const passed = [];
      for (let at = 0; at < documents.length; at++) {
        try {
          passed[at] = apply(functions[number], library, [documents[at], request]) ? 1 : 0;
        } catch (error) {
          if (error instanceof InternalError) throw error;
          return text({ at, error: reasonOf(error) });
        }
      }
      return text(passed);
    },

    // As filter, with a map function: a document passes if the function emits a row for it.
    filterByMap(number, documentsText) {
      const documents = parse(documentsText);
      const passed = [];
      for (let at = 0; at < documents.length; at++) {
        rowCount = 0;
        rows = '';
        try {
          functions[number](frozen(documents[at]));
        } catch (error) {
          if (error instanceof InternalError) throw error;
          return text({ at, error: reasonOf(error) });
        }
        passed[at] = rowCount > 0 ? 1 : 0;
      }
      rows = '';
      return text(passed);
    },
  };
})`;
