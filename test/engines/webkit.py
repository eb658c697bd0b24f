"""A browser without controls, for webkit.ts. It takes commands and gives answers as lines of JSON, and dies when its input ends.

WebKit's own driver has only private windows, and cannot set a quota.
"""

import faulthandler
import glob
import json
import os
import shutil
import signal
import subprocess
import sys

import gi

# WebKit aborts without a word.
faulthandler.enable()

# This display ends with its last client. It needs a session of its own: in the process group of the tests, the end of its
# parent would orphan that group, and a node that another test has paused would get SIGHUP.
screen = subprocess.Popen(
    ['Xvfb', '-displayfd', '1', '-terminate', '-nolisten', 'tcp', '-extension', 'GLX'], stdout=subprocess.PIPE, start_new_session=True
)
os.environ['DISPLAY'] = ':' + screen.stdout.readline().decode().strip()
# One signal reaches this process and all that WebKit starts.
os.setpgid(0, 0)

gi.require_versions({'Gtk': '3.0', 'WebKit2': '4.1'})
from gi.repository import GLib, Gtk, WebKit2

profile = json.loads(sys.argv[1])
directory = profile['directory']
place = {'base_data_directory': directory, 'base_cache_directory': directory}
options = {'is_ephemeral': True} if profile.get('isPrivate') else place
if 'quotaBytes' in profile:
    options['origin_storage_ratio'] = profile['quotaBytes'] / shutil.disk_usage(directory).total
context = WebKit2.WebContext(website_data_manager=WebKit2.WebsiteDataManager(**options))
context.set_preferred_languages(['en-US'])
settings = WebKit2.Settings(hardware_acceleration_policy='never', enable_media=False, enable_webgl=False)
tabs = {}


def network_process():
    for path in glob.glob('/proc/self/task/*/children'):
        for child in open(path).read().split():
            if open(f'/proc/{child}/comm').read().startswith('WebKitNetwork'):
                return int(child)


def close(view):
    """WebKit waits only briefly for `beforeunload`, which a busy machine misses. A question to the storage is answered after it."""
    view.call_async_javascript_function('await indexedDB.databases()', -1, None, None, None, None, lambda *_: view.get_toplevel().destroy())


def obey(id, command, tab=None, text=None):
    view = tabs.get(tab)

    def answer(**members):
        print(json.dumps({'id': id, **members}), flush=True)

    def evaluated(_, outcome):
        try:
            answer(result=view.call_async_javascript_function_finish(outcome).to_string())
        except GLib.Error as error:
            answer(error=error.message)

    def loaded(_, event):
        if event == WebKit2.LoadEvent.FINISHED:
            view.disconnect_by_func(loaded)
            answer()

    if command == 'open':
        view = tabs[str(id)] = WebKit2.WebView(web_context=context, settings=settings)
        view.connect('close', close)
        Gtk.Window(child=view, default_width=1000, default_height=700).show_all()
        answer(result=str(id))
    elif command == 'evaluate':
        view.call_async_javascript_function(text, -1, None, None, None, None, evaluated)
    elif command == 'close':
        view.connect('destroy', lambda _: answer())
        tabs.pop(tab).try_close()
    elif command == 'kill-network':
        os.kill(network_process(), signal.SIGKILL)
        answer()
    else:
        view.connect('load-changed', loaded)
        {'goto': lambda: view.load_uri(text), 'reload': view.reload, 'back': view.go_back, 'forward': view.go_forward}[command]()


def listen(*_):
    # A buffer would hide the next command from the watch.
    line = sys.stdin.buffer.raw.readline()
    if not line.endswith(b'\n'):
        os.killpg(0, signal.SIGKILL)
    GLib.idle_add(lambda order: obey(**order), json.loads(line), priority=GLib.PRIORITY_DEFAULT)
    return GLib.SOURCE_CONTINUE


# Python must have no second thread. Its garbage collector runs on any, and WebKit aborts when another than the main one frees a view.
GLib.io_add_watch(sys.stdin, GLib.PRIORITY_DEFAULT, GLib.IO_IN | GLib.IO_HUP, listen)
Gtk.main()
