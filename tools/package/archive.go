package main

import (
	"archive/tar"
	"archive/zip"
	"cmp"
	"compress/gzip"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// writeArchive writes a tar archive for hosts without a package manager. Install it with:
//
//	tar -xzf FILE -C /usr/local --strip-components=1
//
// The archive has no entries for folders, because tar would reset the owner and mode of existing folders such as bin.
func (r release) writeArchive(dir, _, path string) error {
	return create(path, func(out io.Writer) error {
		packed := gzip.NewWriter(out)
		archive := tar.NewWriter(packed)
		if err := r.addTree(archive, dir, "secgossip-"+r.version, false); err != nil {
			return err
		}
		return cmp.Or(archive.Close(), packed.Close())
	})
}

// writeZip writes a zip archive for Windows. It has no top folder, because Windows creates a folder when it extracts
// an archive.
func (r release) writeZip(dir, _, path string) error {
	return create(path, func(out io.Writer) error {
		archive := zip.NewWriter(out)
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			content, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				return err
			}
			file, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: r.date})
			if err == nil {
				_, err = file.Write(content)
			}
			return err
		})
		return cmp.Or(err, archive.Close())
	})
}

// create creates a file and calls fill to write its content.
func create(path string, fill func(io.Writer) error) error {
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	if err := fill(out); err != nil {
		out.Close()
		return err
	}
	return out.Close()
}

// addTree adds the folder dir to archive under the name as. All entries are owned by root.
func (r release) addTree(archive *tar.Writer, dir, as string, hasFolders bool) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() && !hasFolders {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		header := &tar.Header{Name: filepath.Join(as, name), ModTime: r.date, Uname: "root", Gname: "root"}
		if entry.IsDir() {
			header.Typeflag, header.Name, header.Mode = tar.TypeDir, header.Name+"/", 0o755
			return archive.WriteHeader(header)
		}
		header.Typeflag, header.Mode, header.Size = tar.TypeReg, int64(info.Mode().Perm()), info.Size()
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		_, err = io.Copy(archive, file)
		return err
	})
}
