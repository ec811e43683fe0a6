/** The commands of warrenctl: those of the core and those of the built-in plugins. */
import { allCommands } from '../cli/all-commands.ts';
import { Catalogue } from '../plugin-host/catalogue.ts';
import { pluginsCommand } from '../plugin-host/commands/commands.ts';
import { builtInPlugins } from './built-in-plugins.ts';

const ofPlugins = await Promise.all(builtInPlugins.map((plugin) => plugin.commands?.() ?? []));

export const cliCommands = allCommands([pluginsCommand(new Catalogue(builtInPlugins)), ...ofPlugins.flat()]);
